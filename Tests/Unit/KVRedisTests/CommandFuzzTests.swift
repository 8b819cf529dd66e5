import KVProtocols
import KVRedisCommands
import Testing

/// Runs every command with random arguments. A trap or a hang fails the run.
struct CommandFuzzTests {
    private static let commands = CommandTable.groups.flatMap(\.commands).filter { $0.handler != nil }
    private static let keys = words("string counter list set zset hash stream absent")
    private static let numbers = words(
        "0 0 1 1 1 2 2 3 -1 -1 -2 7 30 1.5 (1 inf -inf 1e308 nan 2147483648 9223372036854775807 -9223372036854775807 "
            + "-9223372036854775808 4611686018427387904 5-1 18446744073709551615-18446744073709551615")
    private static let options = words(
        "nx xx gt lt ch incr get ex pxat keepttl persist left right before after min max withscores withvalues "
            + "withscore limit byscore bylex rev weights aggregate count match type rank maxlen minid streams block by "
            + "store alpha desc db replace idx len bit and not * + - = ~ $ # [m (m5 m1 m2 m17 *->m1 "
            + "set incrby overflow sat fail i64 u63 i1 #1")

    private static func words(_ text: String) -> [Bytes] { text.split(separator: " ").map { Array($0.utf8) } }

    /// One key of each type. The collections have several pages, and some elements have records of their own.
    private func populated() -> MemoryDatabase {
        let redis = MemoryDatabase()
        (redis.limits.pageBytes, redis.limits.valueBytes) = (96, 1_024)
        redis("MSET", "string", "some text", "counter", 5)
        for number in 1...20 {
            let member = number % 8 == 0 ? String(repeating: "m", count: 300 + number) : "m\(number)"
            redis("RPUSH", "list", member)
            redis("SADD", "set", member)
            redis("ZADD", "zset", number / 2, member)
            redis("HSET", "hash", member, number)
            redis("XADD", "stream", "\(number)-1", member, number)
        }
        return redis
    }

    private func arguments(for command: Command, using random: inout SplitMix64) -> [Bytes] {
        let count = abs(command.arity) + (command.arity < 0 ? [0, 0, 1, 2, 3, 4].randomElement(using: &random)! : 0)
        // Most commands would otherwise stop at WRONGTYPE.
        let group = CommandTable.groups.first { $0.commands.contains { $0.name == command.name } }!.name
        let own = Array((group == "sorted-set" ? "zset" : group).utf8)
        let keys = Self.keys + (Self.keys.contains(own) ? repeatElement(own, count: 24) : repeatElement(own, count: 0))
        let others = [Self.numbers, Self.numbers, Self.numbers, Self.options, Self.options, keys, [[], [0xFF, 0]]]
        return [Array(command.name.utf8)]
            + (1..<count).map { position in
                let pool: [Bytes] =
                    switch command.keys {
                    case .range(let first, let last, _) where position == first || position == last: keys
                    case .counted(let index, _) where position == index: [[0x31], [0x32]]
                    case .counted(let index, _) where position <= index + 1 && Bool.random(using: &random): keys
                    default: others.randomElement(using: &random)!
                    }
                return pool.randomElement(using: &random)!
            }
    }

    private func corrupt(_ redis: MemoryDatabase, using random: inout SplitMix64) {
        let names = redis.records.keys.sorted()
        let heads = names.filter { $0.hasPrefix(redis.layout.spacePrefix(0)) }
        for name in heads + names.filter({ _ in Int.random(in: 0..<6, using: &random) == 0 }) {
            guard let record = redis.records[name], var bytes = record.value, !bytes.isEmpty else { continue }
            // The magic mostly stays, because without it a value is just a string.
            let index = Int.random(in: min(Envelope.magic.count, bytes.count - 1)..<bytes.count, using: &random)
            switch Int.random(in: 0..<10, using: &random) {
            case 0: bytes.removeLast(bytes.count - index)
            case 1: bytes = redis.records[names.randomElement(using: &random)!]?.value ?? []
            case 2: bytes.replaceSubrange(index...index, with: [0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0x7F])
            case 3: bytes[index...] = ArraySlice((0..<40).map { _ in UInt8.random(in: 0...255, using: &random) })
            case 4: bytes[index] = 0
            case 5: bytes[index] &+= 1
            case 6: bytes[index] &-= 1
            default: break
            }
            let expiry: UInt64 = Int.random(in: 0..<10, using: &random) == 0 ? .max : 0
            redis.records[name] = Record(key: name, version: record.version, value: bytes, expiresAt: expiry)
        }
    }

    @Test(arguments: [false, true])
    func noInputCrashesAndFailedCommandsWriteNothing(isCorrupt: Bool) {
        let redis = populated()
        let intact = redis.records
        var random = SplitMix64(seed: isCorrupt ? 1 : 2)
        var corruptionErrors = 0
        for _ in 0..<12 {
            redis.records = intact
            if isCorrupt { corrupt(redis, using: &random) }
            let start = redis.records
            for command in Self.commands {
                (redis.records, redis.database) = (start, 0)
                for _ in 0..<2 {
                    let (arguments, before) = (arguments(for: command, using: &random), redis.records)
                    guard case .error(let message) = redis.run(arguments) else { continue }
                    #expect(redis.records == before, "\(arguments.map(\.text))")
                    if message.text.contains("corrupt") { corruptionErrors += 1 }
                }
            }
        }
        #expect((corruptionErrors > 0) == isCorrupt)
    }
}
