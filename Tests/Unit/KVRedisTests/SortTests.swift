import KVRedisCommands
import Testing

@Suite struct SortTests {
    let redis = MemoryDatabase()

    private func store(_ strings: KeyValuePairs<String, String>) throws {
        try redis.commit { context in
            for (key, value) in strings { try context.put(Array(key.utf8), Entry(payload: Array(value.utf8))) }
        }
    }

    @Test func sortAppliesOrderAndLimitOptions() {
        redis.expectTranscript(
            """
            rpush l 10 9 _ -inf 1e1
            sort l => [-inf _ 9 10 1e1]
            sort l desc limit 1 2 => [10 9]
            sort l alpha limit -5 -1 => [_ -inf 10 1e1 9]
            sort l by nosort desc limit 1 2 => [-inf _]
            sort l by nosort limit 2 9223372036854775807 => [_ -inf 1e1]
            sort l limit 9223372036854775807 9223372036854775807 => []
            zadd z 1 b 2 c 3 a
            sort z by nosort desc => [a c b]
            sort z => !ERR One or more scores can't be converted into double
            sadd huge 1e999
            sort huge => !ERR One or more scores can't be converted into double
            sort none => []
            hset h f v
            sort h => !WRONGTYPE
            sort l limit 1 => !ERR syntax error
            sort_ro l store d => !ERR syntax error
            """)
    }

    @Test func sortAppliesByGetAndStoreOptions() throws {
        try store(["w:a": "2", "w:b": "-1", "w:c->": "arrow"])
        redis.expectTranscript(
            """
            sadd s a b c
            hset h:a f 5
            hset h:b f 40
            sort s by w:* => [b c a]
            sort s by h:*->f alpha => [c b a]
            sort s by h:*->f desc get # get w:* get h:* => [b -1 null a 2 null c null null]
            sort_ro s alpha get w:*-> get w:a => [null null null null arrow null]
            sort s by nosort get w:* store s => :3
            lrange s 0 -1 => [2 -1 _]
            sort none store s => :0
            scard s => :0
            """)
    }

    @Test func patternsReadTheirKeysInBatches() {
        let elements = 0..<1_000
        for element in elements {
            redis("rpush", "l", element)
            redis("mset", "w:\(element)", -element, "a:\(element)", "a\(element)", "b:\(element)", "b\(element)")
        }
        let expected = elements.reversed().flatMap { ["a\($0)", "\($0)", "b\($0)"] }
        let reply = redis("sort", "l", "by", "w:*", "get", "a:*", "get", "#", "get", "b:*")
        #expect(reply == .array(expected.map { .optional(Array($0.utf8)) }))
        #expect(redis.readBatches < 30)
    }

    @Test func repeatedLookupsAreLimited() throws {
        try store(["w:a": String(repeating: "1", count: 100)])
        redis.expectTranscript("rpush l" + String(repeating: " a", count: 20))
        redis.limits.maximumReadBytes = 1_000
        redis.expectTranscript("sort l by w:* => !ERR the command looks up more than 1000 bytes")
    }

    @Test func aReplyOverTheLimitIsRejected() {
        redis.expectTranscript("rpush l" + String(repeating: " 1", count: 1_500))
        redis.expectTranscript("sort l" + String(repeating: " get #", count: 1_500) + " => !ERR value is out of range")
    }

    @Test func onlyTheLastStoreDestinationIsReportedAsAKey() throws {
        let arguments = "sort a store b store c by store get store".split(separator: " ").map { Array($0.utf8) }
        #expect(try CommandTable.resolve(arguments).keys(in: arguments).map(\.text) == ["a", "c"])
    }
}
