import KVProtocols
import KVRedisCommands
import Testing

@Suite struct SetTests {
    let redis = MemoryDatabase()

    private func fill(_ key: String, _ members: some Sequence<Int>) {
        redis.run((["sadd", key] + members.map(String.init)).map { Array($0.utf8) })
    }

    @Test func setCommandsReturnTheExpectedRepliesAndErrors() {
        redis.expectTranscript(
            """
            sadd s b a _ a => :3
            smembers s => set[_ a b]
            smismember s a x => [:1 :0]
            smembers none => set[]
            spop none => null
            spop none 1 => set[]
            spop s 0 => set[]
            spop s -1 => !ERR value is out of range, must be positive
            spop s 1 2 => !ERR syntax error
            srandmember none => null
            srandmember none -5 => []
            srandmember s -9223372036854775808 => !ERR value is out of range, value must between
            srandmember s -9223372036854775807 => !ERR value is out of range
            zadd z 1 a
            sadd z a => !WRONGTYPE
            smove none z a => :0
            smove s z x => !WRONGTYPE
            smove s s a => :1
            sinter none z => !WRONGTYPE
            sdiff s none s => set[]
            sdiff s none none => set[_ a b]
            sintercard 0 s => !ERR numkeys should be greater than 0
            sintercard 2 s => !ERR Number of keys can't be greater than number of args
            sintercard 1 s limit -1 => !ERR LIMIT can't be negative
            sintercard 1 s limit => !ERR syntax error
            sintercard 2 s s limit 2 => :2
            sintercard 1 s limit 0 => :3
            sscan none 0 count 0 => [0 []]
            sscan none x => !ERR invalid cursor
            sscan s 0 count 1 match ? => [0 [a b]]
            sunionstore z s => :3
            scard z => :3
            sinterstore z s none => :0
            zcard z => :0
            """)
    }

    @Test(arguments: [48, 2_048])
    func matchesAModel(pageBytes: Int) {
        redis.limits.pageBytes = pageBytes
        var random = SplitMix64(seed: UInt64(pageBytes))
        var model: [String: Set<String>] = ["a": [], "b": [], "c": []]
        let pick = { ["a", "b", "c"].randomElement(using: &random)! }
        let member = { "\(random.next() % 60)" + String(repeating: "x", count: random.next() % 8 == 0 ? 30 : 0) }
        for _ in 0..<500 {
            let (key, other, destination, first, second) = (pick(), pick(), pick(), member(), member())
            let (before, others) = (model[key]!, model[other]!)
            switch random.next() % 16 {
            case 0..<10:
                model[key]!.formUnion([first, second])
                #expect(redis("sadd", key, first, second) == .count(model[key]!.count - before.count))
            case 10, 11:
                model[key]!.subtract([first, second])
                #expect(redis("srem", key, first, second) == .count(before.count - model[key]!.count))
            case 12:
                #expect(redis("smove", key, other, first) == .count(before.contains(first) ? 1 : 0))
                if model[key]!.remove(first) != nil { model[other]!.insert(first) }
            case 13:
                let popped = redis("spop", key, 3).flattenedStrings
                #expect(Set(popped).count == min(3, before.count) && before.isSuperset(of: popped))
                model[key]!.subtract(popped)
            default:
                let results = [
                    ("sunion", before.union(others)), ("sinter", before.intersection(others)),
                    ("sdiff", before.subtracting(others)),
                ]
                for (name, result) in results { #expect(redis(name, key, other).flattenedStrings == result.sorted()) }
                let (name, result) = results.randomElement(using: &random)!
                #expect(redis(name + "store", destination, key, other) == .count(result.count))
                model[destination] = result
            }
            #expect(redis("smembers", key).flattenedStrings == model[key]!.sorted())
        }
    }

    @Test func randomMembersCoverTheSet() {
        redis.limits.pageBytes = 48
        fill("s", 0..<40)
        #expect(Set(redis("srandmember", "s", 39).flattenedStrings).count == 39)
        #expect(redis("srandmember", "s", 41).flattenedStrings.count == 40)
        let repeated = redis("srandmember", "s", -1_000).flattenedStrings
        #expect(repeated.count == 1_000 && Set(repeated).count == 40)
    }

    @Test func scanMissesNoMemberWhileOthersAreRemoved() {
        fill("s", 0..<400)
        var (cursor, seen, calls) = ("0", Set<String>(), 0)
        repeat {
            let reply = redis("sscan", "s", cursor, "count", 20).flattenedStrings
            (cursor, calls) = (reply[0], calls + 1)
            seen.formUnion(reply.dropFirst())
            redis("srem", "s", reply[1])
        } while cursor != "0"
        #expect(seen.count == 400 && calls == 20)
    }

    @Test func poppingMostOfALargeSetStaysWithinTheWriteLimit() {
        redis.limits.pageBytes = 48
        fill("s", 0..<1_000)
        redis.limits.maximumWrittenRecords = 20
        let popped = redis("spop", "s", 990).flattenedStrings
        #expect(popped.count == 990 && Set(popped + redis("smembers", "s").flattenedStrings).count == 1_000)
        #expect(redis("scard", "s") == .count(10))
    }

    @Test func commandsThatChangeNothingWriteNothing() {
        redis("sadd", "s", "a")
        for command in ["sadd s a", "srem s b", "srem none a", "spop s 0", "smove s t b", "sinterstore t none"] {
            redis.expectTranscript(command)
            #expect(redis.writes == 0, "\(command)")
        }
    }

    @Test func aMemberOverTheLimitChangesNothing() {
        redis.limits.valueBytes = 4
        redis.expectTranscript("sadd s abcd abcde => !ERR string exceeds maximum allowed size\nscard s => :0")
    }

    @Test func theStoredFormatIsFixed() throws {
        redis("sadd", "s", "bc", "a")
        #expect(try redis.storedEntry("s").payload == [0, 0, 1, 8, 0, 2, 0x61, 0, 4, 0x62, 0x63, 0])
    }
}
