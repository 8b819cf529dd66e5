import KVProtocols
import Testing

@testable import KVRedisCommands

struct RequestBudgetTests {
    private static let elements = 1_000
    /// Enough for a path through a tree, but not for a walk over it.
    private static let work = 40_000

    private static let records: [Key: Record] = {
        let redis = MemoryDatabase()
        redis.limits.pageBytes = 256
        for line in ["rpush list MANY(m#)", "sadd set MANY(m#)", "zadd zset MANY(# m#)", "hset hash MANY(m# #)"] {
            redis.run(BudgetCases.arguments(of: line, repetitions: elements))
        }
        try! redis.commit { context in
            let stream = try EntryStream(Array("stream".utf8), context)
            for number in 1...UInt64(elements) {
                try stream.append(StreamID(milliseconds: number, sequence: 1), fields: [[0x66], [0x76]])
            }
            try stream.save()
        }
        for group in ["g", "h"] { redis("xgroup", "create", "stream", group, 0) }
        redis("xreadgroup", "group", "g", "c", "count", elements / 2, "streams", "stream", ">")
        redis("setrange", "text", 200_000, "x")
        redis("mset", "short", "some text", "number", 5)
        return redis.records
    }()

    private let redis = MemoryDatabase()

    init() {
        redis.records = Self.records
        redis.limits.pageBytes = 256
    }

    private func run(_ line: String) -> Reply {
        (redis.records, redis.database) = (Self.records, 0)
        return redis.run(BudgetCases.arguments(of: line, repetitions: 300))
    }

    @Test func everyCommandHasABudgetTestCase() {
        let covered = (BudgetCases.expensive + BudgetCases.cheap).map { String($0.prefix { $0 != " " }) }
        // The listener itself handles the commands without a handler, and they touch no stored data.
        let commands = CommandTable.groups.flatMap(\.commands).filter { $0.handler != nil }.map(\.name)
        #expect(Set(commands).symmetricDifference(covered + BudgetCases.exempt.keys).sorted() == [])
    }

    @Test func aSmallBudgetStopsExpensiveCommands() {
        redis.limits.workUnits = Self.work
        for line in BudgetCases.expensive {
            #expect(run(line) == CommandAbort.tooMuchWork.error.reply, "\(line)")
            #expect(redis.reads <= Self.work / Work.read, "\(line)")
            #expect(redis.records == Self.records, "\(line)")
        }
    }

    @Test func aSmallBudgetIsEnoughForCheapCommands() {
        (redis.limits.workUnits, redis.limits.memoryBytes) = (Self.work, 32 << 10)
        for line in BudgetCases.cheap {
            if case .error(let message) = run(line) { Issue.record("\(line): \(message.text)") }
        }
    }

    @Test(arguments: [
        ("lpos list absent", ["lrange list 0 -1", "lpop list 1000", "sort list alpha limit 0 1"]),
        ("hscan hash 0 count 1000 match x", ["hgetall hash", "hrandfield hash 1000"]),
        (
            "sscan set 0 count 1000 match x",
            ["smembers set", "spop set 1000", "srandmember set -100000", "sunion set", "sinter set", "sdiff set"]
        ),
        (
            "zscan zset 0 count 1000 match x",
            ["zrange zset 0 -1", "zunion 1 zset", "zinter 1 zset", "zdiff 1 zset", "zrangestore new zset 0 -1"]
        ),
        ("memory usage stream samples 0", ["xrange stream - +", "xread streams stream 0"]),
    ])
    func collectedElementsCountAsMemory(walk: String, lines: [String]) {
        let isStopped = { run($0) == CommandAbort.tooMuchMemory(limit: redis.limits.memoryBytes).error.reply }
        // Finds a limit that the pages alone fit.
        redis.limits.memoryBytes = 10_000
        #expect(isStopped(walk))
        while isStopped(walk) { redis.limits.memoryBytes += 30_000 }
        for line in lines { #expect(isStopped(line), "\(line)") }
    }

    @Test func aReplyWithTooManyElementsIsRejectedByItsCountAlone() {
        #expect(throws: CommandAbort.replyTooLong) {
            try redis.commit { try AggregateReply(.array, count: 12_000_000, $0) }
        }
    }

    @Test func aSlowPatternIsStoppedWithinOneMatch() {
        redis("sadd", "long", String(repeating: "a", count: 60_000))
        redis.limits.workUnits = 1_000_000
        #expect(redis("sscan", "long", 0, "match", "b*") == .array([.text("0"), .array([])]))
        for pattern in [
            "*" + String(repeating: "a", count: 30_000) + "b", "*[" + String(repeating: "b", count: 30_000),
        ] {
            #expect(redis("sscan", "long", 0, "match", pattern) == CommandAbort.tooMuchWork.error.reply)
        }
    }

    @Test(arguments: [ProtocolVersion.resp2, .resp3])
    func repliesForClientsEqualThoseForScripts(version: ProtocolVersion) throws {
        redis.version = version
        redis("hset", "h", "a", 1, "b", "")
        redis("sadd", "s", "a", "b")
        for line in [
            "lrange list 5 30", "lrange list 5 1", "hgetall h", "hkeys h", "hvals h", "hgetall absent", "smembers s",
            "smembers absent", "zrange zset 0 9", "zrevrange zset 0 9 withscores", "zrange absent 0 -1 withscores",
            "xrevrange stream + - count 3", "xread count 2 streams stream stream 0 5",
            "xinfo stream stream full count 2", "xinfo groups stream", "xpending stream g - + 2",
        ] {
            let arguments = BudgetCases.arguments(of: line, repetitions: 1)
            let encoded = try redis.commit { context in
                context.encodesReplies = true
                return try context.encode(context.call(CommandTable.resolve(arguments), arguments))
            }
            #expect(encoded.text == redis.run(arguments).encoded(as: version).text, "\(line)")
        }
    }

    @Test func theErrorForAnOversizedValueNamesTheSettings() {
        let redis = MemoryDatabase()
        redis.limits.valueBytes = 4
        redis.expectTranscript(
            "set k 12345 => !ERR string exceeds maximum allowed size of 4 bytes "
                + "(limits.max_redis_value_bytes or max_value_bytes); nothing was changed")
    }

    #if Redis
    @Test func aScriptCannotCatchABudgetError() {
        let redis = MemoryDatabase.withLua()
        redis.limits.workUnits = 100_000
        let script = "redis.call('set', 'k', 1) for i = 1, 1000 do pcall(redis.pcall, 'get', 'k') end return 1"
        #expect(redis.lua(script) == CommandAbort.tooMuchWork.error.reply)
        #expect(redis.records.isEmpty)
    }

    @Test func aScriptCannotCatchAnOversizedValueError() {
        let redis = MemoryDatabase.withLua()
        redis.limits.valueBytes = 200
        let error = redis.luaError("redis.call('set', 'k', 1) pcall(redis.pcall, 'hset', 'h', 'f', ('v'):rep(201))")
        #expect(error.hasPrefix("ERR string exceeds maximum allowed size of 200 bytes"))
        #expect(redis.records.isEmpty)
    }

    @Test func aScriptGetsElementsEvenIfItsClientGetsEncodedReplies() throws {
        let redis = MemoryDatabase.withLua()
        redis("rpush", "list", "a", "b")
        let arguments = ["eval", "return redis.call('lrange', 'list', 0, -1)[2]", "0"].map { Bytes($0.utf8) }
        let reply = try redis.commit { context in
            context.encodesReplies = true
            defer { #expect(context.encodesReplies) }
            return try context.call(CommandTable.resolve(arguments), arguments)
        }
        #expect(reply == .text("b"))
    }
    #endif
}
