import KVProtocols
import KVRedisCommands
import Testing

@Suite struct StreamTests {
    let redis = MemoryDatabase()

    @Test func xaddGeneratesAndValidatesIDs() {
        redis.expectTranscript(
            """
            xadd x nomkstream * f v => null
            xadd x 0-0 f v => !ERR The ID specified in XADD must be greater than 0-0
            xadd x 0-* f v => 0-1
            xadd x 5 f v => 5-0
            xadd x 5-* f v => 5-1
            xadd x 4-* f v => !ERR The ID specified in XADD is equal or smaller
            xadd x 5-1 f v => !ERR The ID specified in XADD is equal or smaller
            xadd x * f v => 1700000000000-0
            xadd x * f v => 1700000000000-1
            xadd x 1800000000000-18446744073709551615 f v
            xadd x 1800000000000-* f v => !ERR The ID specified in XADD is equal or smaller
            xadd x maxlen 0 * f v => 1800000000001-0
            xlen x => :0
            xadd x nomkstream * f v => 1800000000001-1
            xadd x 18446744073709551615-18446744073709551615 f v
            xadd x * f v => !ERR The stream has exhausted the last possible ID
            xadd y 18446744073709551616 f v => !ERR Invalid stream ID
            xadd y 1- f v => !ERR Invalid stream ID
            xadd y _ f v => !ERR Invalid stream ID
            xadd y * f v g => !ERR wrong number of arguments for 'xadd' command
            xadd y maxlen 1 * => !ERR wrong number of arguments for 'xadd' command
            """)
    }

    @Test func rangeAndReadCommandsSelectEntriesByID() {
        redis.expectTranscript(
            """
            xadd x 1-1 a b c _
            xadd x 1-2 d e
            xadd x 2 f g
            xrange x 1 1 => [[1-1 [a b c _]] [1-2 [d e]]]
            xrange x (1-1 (2-0 => [[1-2 [d e]]]
            xrevrange x + - count 2 => [[2-0 [f g]] [1-2 [d e]]]
            xrange x + - => []
            xrange x - + count 0 => null[]
            xrange none - + count 0 => []
            xrange x - (0-0 => !ERR invalid end ID for the interval
            xrange x (- + => !ERR Invalid stream ID
            xread count 1 streams none x 0 1-1 => [[x [[1-2 [d e]]]]]
            xread streams x $ => null[]
            xread streams x y 0 => !ERR Unbalanced XREAD list of streams
            xread block -1 streams x 0 => !ERR timeout is negative
            xread count 1 block 1 => !ERR syntax error
            xdel x 1-1 bad => !ERR Invalid stream ID
            xdel x 1-1 1-1 1-2 3 => :2
            """)
        redis.version = .resp3
        redis.expectTranscript("xread streams x 0 => map[x [[2-0 [f g]]]]")
    }

    @Test func aBlockedReadResumesAfterTheLastIDAtItsArrival() throws {
        redis("xadd", "x", "7-1", "f", "old")
        let arguments = "xread block 50 streams x y $ $".split(separator: " ").map { Array($0.utf8) }
        let command = try CommandTable.resolve(arguments)
        let wait = try redis.commit { context in
            #expect(try context.call(command, arguments) == .nullArray)
            return try #require(context.pendingWait)
        }
        #expect(wait.keys == command.keys(in: arguments) && wait.keys.count == 2 && wait.timeout == 50)
        redis("xadd", "x", "8-1", "f", "new")
        redis("sadd", "y", "another type")
        let reply = try redis.commit { context in
            context.ticket = 1
            return try context.call(command, #require(wait.retryArguments))
        }
        #expect(reply.transcribed == "[[x [[8-1 [f new]]]]]")
    }

    @Test func xtrimTrimsByLengthOrMinimumID() {
        for id in 1...350 { redis("xadd", "x", id, "f", "v") }
        redis.expectTranscript(
            """
            xtrim x maxlen ~ 251 => :0
            xtrim x maxlen ~ 0 limit 99 => :0
            xtrim x maxlen ~ 0 limit 150 => :100
            xtrim x minid ~ 250 => :100
            xtrim x minid = 250 => :49
            xtrim x maxlen 60 => :41
            xtrim x maxlen ~ 0 => :60
            xtrim x maxlen -1 => !ERR The MAXLEN argument must be >= 0.
            xtrim x maxlen 1 minid 1 => !ERR syntax error, MAXLEN and MINID
            xtrim x maxlen 1 limit 1 => !ERR syntax error, LIMIT cannot be used without the special ~
            xtrim x limit 0 => !ERR syntax error, XTRIM must be called with a trimming strategy
            xtrim none maxlen 0 => :0
            xadd none nomkstream * f v => null
            """)
    }

    @Test func approximateTrimmingRetainsFewLargeEntries() {
        for _ in 0..<8 { redis("xadd", "x", "maxlen", "~", 3, "*", "f", String(repeating: "v", count: 5_000)) }
        #expect(redis("xlen", "x") == .count(3))
        redis.limits.valueBytes = 9
        redis.expectTranscript("xadd x * f 12345 g 12345 => !ERR string exceeds maximum allowed size")
    }

    @Test(arguments: [96, 2_048])
    func matchesAModel(pageBytes: Int) {
        redis.limits.pageBytes = pageBytes
        var random = SplitMix64(seed: UInt64(pageBytes))
        var model: [(id: Int, value: String)] = []
        let number = { (limit: Int) in Int.random(in: 0..<limit, using: &random) }
        for id in 1...400 {
            let value = String(repeating: "v", count: 1 + number(40))
            redis("xadd", "x", "maxlen", 60, id, "f", value)
            model = (model + [(id, value)]).suffix(60)
            let (deleted, low) = (max(id - number(70), 0), max(id - number(70), 0))
            #expect(redis("xdel", "x", deleted) == .count(model.count { $0.id == deleted }))
            model.removeAll { $0.id == deleted }
            let expected = model.filter { (low...low + 20).contains($0.id) }.suffix(9).reversed()
            #expect(
                redis("xrevrange", "x", low + 20, low, "count", 9).flattenedStrings
                    == expected.flatMap { ["\($0.id)-0", "f", $0.value] })
        }
        #expect(redis("xlen", "x") == .count(model.count))
    }

    @Test func theStoredFormatIsFixed() throws {
        redis("xadd", "x", "258-3", "f", "vw")
        let id: Bytes = [0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 0, 0, 0, 3]
        let parts: [Bytes] = [
            [0, 35], id, Bytes(repeating: 0, count: 16), [1, 0, 0], [1, 25, 0, 32], id,
            [12, 2, 1, 0x66, 2, 0x76, 0x77],
        ]
        #expect(try redis.storedEntry("x").payload == Array(parts.joined()))
    }
}
