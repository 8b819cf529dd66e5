import KVProtocols
import KVRedisCommands
import Testing

@Suite struct SortedSetTests {
    let redis = MemoryDatabase()

    @Test func zaddAppliesItsOptions() {
        redis.expectTranscript(
            """
            zadd z xx 1 a => :0
            zadd z 1 a 2 b 3 a => :2
            zadd z nx ch 9 a 9 c => :1
            zadd z gt ch 1 a 5 b => :1
            zadd z lt xx ch 1 a 6 b 0 d => :1
            zrange z 0 -1 withscores => pairs[a ,1 b ,5 c ,9]
            zadd z gt incr -1 a => null
            zadd z incr 0 a => ,1
            zincrby z inf a => ,inf
            zincrby z -inf a => !ERR resulting score is not a number (NaN)
            zadd z nx incr -inf a => null
            zadd z 1 d nan e => !ERR value is not a valid float
            zadd z nx xx 1 a => !ERR XX and NX options at the same time are not compatible
            zadd z nx gt 1 a => !ERR GT, LT, and/or NX options
            zadd z incr 1 a 2 b => !ERR INCR option supports a single increment-element pair
            zadd z nx xx => !ERR syntax error
            zmscore z a d => [,inf null]
            zrevrank z b withscore => [:2 ,5]
            zrank z d withscore => null[]
            zrank z d => null
            """)
    }

    @Test func signedZerosAreEqualAndInfinitiesAreValidScores() {
        redis.expectTranscript(
            """
            zadd z 0 a -0 b 0 c -inf low inf high -5e-324 below 5e-324 above
            zrange z 0 -1 => [low below a b c above high]
            zadd z ch -0 a 0 b => :0
            zcount z -0 -0 => :3
            zcount z (-0 inf => :2
            zcount z (-inf (inf => :5
            zcount z (inf inf => :0
            zcount z _ 1e999 => :5
            """)
    }

    @Test func rangeCommandsSelectByRankScoreAndLexicalOrder() {
        redis.expectTranscript(
            """
            zadd z 0 _ 0 a 0 ab 0 b 0 c
            zrange z -9223372036854775808 9223372036854775807 => [_ a ab b c]
            zrevrange z 1 -3 => [b ab]
            zrange z 2 -9223372036854775808 rev => []
            zrangebylex z ( (b => [a ab]
            zrevrangebylex z + [a limit 1 2 => [b ab]
            zrange z [b - bylex rev limit 1 9223372036854775807 => [ab a _]
            zlexcount z + - => :0
            zrange z 0 0 byscore limit -1 2 => []
            zrange z 0 0 byscore limit 9223372036854775807 1 => []
            zrange z 0 1 limit 0 1 => !ERR syntax error, LIMIT is only supported
            zrangebylex z - + withscores => !ERR syntax error, WITHSCORES not supported
            zrangebyscore z 0 1 rev => !ERR syntax error
            zrange z 0 1 byscore bylex => !ERR syntax error
            zrangestore y z 0 1 withscores => !ERR syntax error
            zcount none 0 nan => !ERR min or max is not a float
            zlexcount none +a + => !ERR min or max not valid string range item
            zremrangebylex z [ab (c => :2
            zrangestore z z 0 1 rev => :2
            zscan z 0 => [0 [a 0 c 0]]
            zrangestore z none 0 -1 => :0
            scard z => :0
            """)
    }

    @Test func popCommandsRemoveTheLowestOrHighestScores() {
        redis.expectTranscript(
            """
            zadd z 1 a 2 b 3 c 4 d 5 e 6 f 7 g
            zpopmin z => [a ,1]
            zpopmax z 1 => pairs[g ,7]
            zpopmin z 0 => pairs[]
            zpopmin z -1 => !ERR value is out of range, must be positive
            zmpop 2 none z max count 2 => [z [[f ,6] [e ,5]]]
            bzpopmin none z 0 => [z b ,2]
            bzmpop 0 1 z min count 9223372036854775807 => [z [[c ,3] [d ,4]]]
            zmpop 1 z min => null[]
            zmpop 0 z min => !ERR numkeys should be greater than 0
            zmpop 9223372036854775807 z min => !ERR syntax error
            zmpop 1 z min count 0 => !ERR count should be greater than 0
            zmpop 1 z min count 1 count 2 => !ERR syntax error
            zmpop 1 z min other 1 => !ERR syntax error
            bzpopmax z -1 => !ERR timeout is negative
            sadd s a
            bzpopmax z s 1 => !WRONGTYPE
            """)
    }

    @Test(arguments: ["bzpopmin a b 1.5", "bzpopmax a b 1.5", "bzmpop 1.5 2 a b min"])
    func blockingPopsWait(command: String) throws {
        let arguments = command.split(separator: " ").map { Array($0.utf8) }
        let wait = try redis.commit { context in
            let reply = try context.call(CommandTable.resolve(arguments), arguments)
            #expect(reply == .nullArray)
            return context.pendingWait
        }
        #expect(wait?.keys == [[0x61], [0x62]] && wait?.type == .zset && wait?.timeout == 1_500)
    }

    @Test func unionIntersectionAndDifferenceCombineSets() {
        redis.expectTranscript(
            """
            zadd a 1 x 2 y inf z
            zadd b 5 y -inf z
            sadd s x y w
            zunion 3 a b s withscores => pairs[z ,0 w ,1 x ,2 y ,8]
            zinter 2 a s weights 2 3 aggregate max withscores => pairs[x ,3 y ,4]
            zinter 2 a b aggregate min => [z y]
            zunion 2 a a weights 0 0 withscores => pairs[x ,0 y ,0 z ,0]
            zdiff 2 a b withscores => pairs[x ,1]
            zdiff 2 b s => [z]
            zintercard 2 a s => :2
            zintercard 2 a s limit 1 => :1
            zunion 0 a => !ERR at least 1 input key is needed for 'zunion' command
            zunion 2 a => !ERR syntax error
            zunion 1 a weights nan => !ERR weight value is not a float
            zdiff 1 a weights 1 => !ERR syntax error
            zunionstore d 1 a withscores => !ERR syntax error
            xadd x 1 f v
            zinter 2 none x => !WRONGTYPE
            zinterstore s 2 s a => :2
            zrange s 0 -1 withscores => pairs[x ,2 y ,3]
            zdiffstore s 2 a a => :0
            scard s => :0
            """)
    }

    @Test func repeatedKeysCannotMultiplyTheWorkWithoutLimit() {
        redis("zadd", "z", 1, String(repeating: "m", count: 100))
        redis.limits.maximumReadBytes = 1_000
        let keys = String(repeating: " z", count: 20)
        for name in ["zunion", "zinter", "zdiff", "zintercard"] {
            redis.expectTranscript("\(name) 20\(keys) => !ERR the command combines more than 1000 bytes")
        }
    }

    @Test func zrandmemberHandlesCountsAndOptions() {
        redis.expectTranscript(
            """
            zrandmember z => null
            zrandmember z -2 => []
            zadd z 2 a
            zrandmember z => a
            zrandmember z 5 => [a]
            zrandmember z -2 withscores => pairs[a ,2 a ,2]
            zrandmember z 1 other => !ERR syntax error
            zrandmember z 9223372036854775807 withscores => !ERR value is out of range
            zrandmember z -100000000 => !ERR value is out of range
            """)
    }

    @Test(arguments: [64, 2_048])
    func matchesAModel(pageBytes: Int) {
        redis.limits.pageBytes = pageBytes
        var random = SplitMix64(seed: UInt64(pageBytes))
        var model: [String: Double] = [:]
        let number = { (limit: Int) in Int.random(in: 0..<limit, using: &random) }
        let reply = { (members: [String]) in Reply.pairs(members.flatMap { [.text($0), .double(model[$0]!)] }) }
        for _ in 0..<900 {
            let member = "\(number(100))" + String(repeating: "x", count: number(8) == 0 ? 30 : 0)
            let (score, offset, limit) = (Double(number(41) - 20) / 2, number(4), number(6) - 1)
            let ordered = model.keys.sorted { (model[$0]!, $0) < (model[$1]!, $1) }
            var removed: [String] = []
            switch number(40) {
            case 0..<22:
                #expect(
                    redis("zadd", "z", score, member) == .count(model.updateValue(score, forKey: member) == nil ? 1 : 0)
                )
            case 22..<26:
                model[member, default: 0] += score
                #expect(redis("zincrby", "z", score, member) == .double(model[member]!))
            case 26..<30:
                #expect(redis("zrank", "z", member) == ordered.firstIndex(of: member).map(Reply.count) ?? .null)
                removed = ordered.filter { $0 == member }
                #expect(redis("zrem", "z", member) == .count(removed.count))
            case 30:
                removed = ordered.suffix(offset).reversed()
                #expect(redis("zpopmax", "z", offset) == reply(removed))
            case 31:
                removed = ordered.filter { model[$0]! >= score && model[$0]! < score + 2 }
                #expect(redis("zremrangebyscore", "z", score, "(\(score + 2)") == .count(removed.count))
            case 32:
                removed = Array(ordered.dropFirst(offset).prefix(3))
                #expect(redis("zremrangebyrank", "z", offset, offset + 2) == .count(removed.count))
            default:
                let within = ordered.filter { model[$0]! > score && model[$0]! <= score + 6 }
                let page = Array(within.reversed().dropFirst(offset).prefix(limit < 0 ? .max : limit))
                #expect(redis("zcount", "z", "(\(score)", score + 6) == .count(within.count))
                #expect(
                    redis("zrevrangebyscore", "z", score + 6, "(\(score)", "withscores", "limit", offset, limit)
                        == reply(page))
                #expect(redis("zrange", "z", 0, -1, "withscores") == reply(ordered))
                #expect(redis("zunion", 1, "z", "withscores") == reply(ordered))
            }
            for member in removed { model[member] = nil }
        }
        #expect(model.count > 30)
    }

    private func fill(_ count: Int) {
        redis.run((["zadd", "z"] + (0..<count).flatMap { ["\($0)", "m\($0)"] }).map { Array($0.utf8) })
    }

    @Test func smallCommandsReadFewPagesOfALargeSet() {
        redis.limits.pageBytes = 256
        fill(3_000)
        #expect(redis.records.count > 400)
        for line in [
            "zcount z 10 2900 => :2891", "zrangebyscore z 0 inf limit 2000 1 => [m2000]", "zrank z m1500 => :1500",
            "zincrby z 900 m7 => ,907", "zrem z m8 => :1", "zpopmax z => [m2999 ,2999]", "zlexcount z (m + => :2998",
        ] {
            redis.expectTranscript(line)
            #expect(redis.reads < 20 && redis.writes < 20, "\(line)")
        }
    }

    @Test func removingMostOfALargeSetStaysWithinTheWriteLimit() {
        redis.limits.pageBytes = 64
        fill(500)
        redis.limits.maximumWrittenRecords = 20
        redis.expectTranscript(
            """
            zremrangebyscore z 2 497 => :496
            zrange z 0 -1 => [m0 m1 m498 m499]
            zmscore z m1 m2 m498 => [,1 null ,498]
            """)
    }

    @Test func commandsThatChangeNothingWriteNothing() {
        redis("zadd", "z", 1, "a")
        for command in [
            "zadd z 1 a", "zadd y xx 1 a", "zrem z b", "zpopmin y", "zremrangebyrank z 1 2", "zunionstore y 1 x",
        ] {
            redis.expectTranscript(command)
            #expect(redis.writes == 0, "\(command)")
        }
    }

    @Test func theStoredFormatIsFixed() throws {
        redis("zadd", "z", 1, "a", -2, "b")
        let (one, minusTwo): (Bytes, Bytes) = (
            [0xBF, 0xF0, 0, 0, 0, 0, 0, 0], [0x3F] + Bytes(repeating: 0xFF, count: 7)
        )
        let byMember: [Bytes] = [[23, 0], [2, 0x61, 16], one, [2, 0x62, 16], minusTwo]
        let byScore: [Bytes] = [[23, 0], [18], minusTwo, [0x62, 0], [18], one, [0x61, 0]]
        #expect(try redis.storedEntry("z").payload == [0, 0, 2] + (byMember + byScore).joined())
    }
}
