import KVRedisCommands
import Testing

/// The tree checks its own structure, but not the data that sorted sets and streams keep in it.
@Suite struct CorruptSetTests {
    @Test(arguments: [
        (
            ["zadd k 1 a -2 bb inf c"],
            ["zrange k 0 -1", "zrank k a", "zincrby k 1 bb", "zrem k c", "zpopmin k 2", "zunion 1 k", "zscan k 0"]
        ),
        (
            ["xadd k 1 f v", "xadd k 2 g w"],
            ["xrange k - +", "xadd k maxlen ~ 0 * f v", "xread streams k 0", "xdel k 2"]
        ),
    ])
    func aCorruptByteIsReportedOrHarmless(setup: [String], commands: [String]) throws {
        let redis = MemoryDatabase()
        redis.expectTranscript(setup.joined(separator: "\n"))
        let entry = try redis.storedEntry("k")
        var reported = 0
        for index in entry.payload.indices {
            for byte: UInt8 in [0, 1, 0x7F, 0xFF] {
                var corrupt = entry
                corrupt.payload[index] = byte
                for command in commands {
                    try redis.commit { try $0.put(Array("k".utf8), corrupt) }
                    guard case .error(let text) = redis.run(command.split(separator: " ").map { Array($0.utf8) }) else {
                        continue
                    }
                    #expect(text.text.contains("is corrupt") && redis.writes == 0, "\(command): \(text.text)")
                    reported += 1
                }
            }
        }
        #expect(reported > entry.payload.count)
    }
}
