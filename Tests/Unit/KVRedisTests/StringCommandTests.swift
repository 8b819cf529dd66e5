import KVRedisCommands
import Testing

struct StringCommandTests {
    private let redis = MemoryDatabase()

    @Test func setHonoursConditionsAndReturnsThePreviousValue() {
        redis.expectSession(
            """
            SET k a XX => nil
            SET k a NX nx GET => nil
            SET k b NX => nil
            SET k b GET NX => 'a'
            SET k c xx get => 'a'
            GETSET k "" => 'c'
            SETNX k d => 0
            GETDEL k => ''
            GETDEL k => nil
            SETNX k d => 1
            GET k => 'd'
            """)
    }

    @Test(arguments: ["NX XX", "XX NX", "EX 1 PX 1", "EX 1 KEEPTTL", "KEEPTTL PXAT 1", "EX", "PERSIST", "EX x y"])
    func setRejectsContradictoryOptions(options: String) {
        redis.expectSession("SET k v \(options) => ERR syntax error\nEXISTS k => 0")
    }

    @Test func writesSetKeepOrClearTheExpiry() {
        redis.expectSession(
            """
            SET k 1 EX 5 EX 9 => OK
            SET k 2 KEEPTTL => OK
            INCR k => 3
            INCRBYFLOAT k 1 => '4'
            APPEND k 0 => 2
            SETRANGE k 0 5 => 2
            SETBIT k 15 1 => 0
            GETEX k => '51'
            PTTL k => 9000
            GETEX k PXAT 1700000000007 => '51'
            PTTL k => 7
            GETEX k PERSIST => '51'
            TTL k => -1
            PSETEX k 20 v => OK
            GETSET k w => 'v'
            TTL k => -1
            GETEX k EXAT 1 => 'w'
            EXISTS k => 0
            SETEX k 2 v => OK
            SET k v PXAT 1 => OK
            EXISTS k => 0
            """)
    }

    @Test func invalidTimesAreRejected() {
        redis.expectSession(
            """
            SET k v EX 0 => ERR invalid expire time in 'set' command
            SET k v PX 9223372036854775807 => ERR invalid expire time in 'set' command
            SETEX k 9223372036854776 v => ERR invalid expire time in 'setex' command
            PSETEX k -1 v => ERR invalid expire time in 'psetex' command
            GETEX k EX 0 => nil
            SET k v => OK
            GETEX k EX 0 => ERR invalid expire time in 'getex' command
            GETEX k EX 1 PERSIST => ERR syntax error
            GETEX k NX => ERR syntax error
            """)
    }

    @Test func multipleKeysChangeTogetherOrNotAtAll() {
        redis.limits.valueBytes = 4
        redis.expectSession(
            """
            MSET a 1 b => ERR wrong number of arguments for 'mset' command
            MSET a 1 b 12345 => ERR string exceeds maximum allowed size of 4 bytes...
            MSETNX a 1 a 2 => 1
            MSETNX b 1 a 3 => 0
            MGET a b a => ['2' nil '2']
            """)
    }

    @Test func mgetOfARepeatedKeyStaysWithinTheReplyLimit() {
        redis("SETRANGE", "k", (1 << 20) - 1, "x")
        redis.expectSession("MGET\(String(repeating: " k", count: 65)) => ERR the command returns more than...")
    }

    @Test func otherTypesAreRejectedOrReplaced() throws {
        var list = Entry(type: .list, payload: [])
        list.count = 1
        try redis.commit { try $0.put([0x6B], list) }
        for command in [
            "GET k", "SET k v GET", "GETSET k v", "GETDEL k", "GETEX k", "APPEND k v", "STRLEN k", "GETRANGE k 0 1",
            "SETRANGE k 0 \"\"", "INCR k", "INCRBYFLOAT k x", "SETBIT k 0 0", "GETBIT k 0", "BITCOUNT k", "BITPOS k 0",
            "BITOP OR d k",
        ] { redis.expectSession("\(command) => WRONGTYPE...") }
        redis.expectSession(
            """
            LCS k k => ERR The specified keys must contain string values
            MGET k => [nil]
            SET k v => OK
            TYPE k => string
            """)
    }

    @Test func rangesAreClamped() {
        redis.expectSession(
            """
            SETRANGE k 5 "" => 0
            EXISTS k => 0
            SETRANGE k 2 cd => 4
            GETRANGE k 0 2 => '\0\0c'
            SETRANGE k 0 ab => 4
            GETRANGE k -9223372036854775808 9223372036854775807 => 'abcd'
            GETRANGE k 0 -9 => 'a'
            GETRANGE k -8 -9 => ''
            SUBSTR k 4 9 => ''
            SETRANGE k -1 x => ERR offset is out of range
            SETRANGE k 9223372036854775807 x => ERR string exceeds maximum allowed size...
            STRLEN k => 4
            """)
    }

    @Test func countersDoNotOverflow() {
        redis.expectSession(
            """
            DECRBY k 9223372036854775807 => -9223372036854775807
            DECR k => -9223372036854775808
            DECR k => ERR increment or decrement would overflow
            DECRBY k -9223372036854775808 => ERR decrement would overflow
            INCRBY k 9223372036854775807 => -1
            SET k 01 => OK
            INCR k => ERR value is not an integer or out of range
            """)
    }

    @Test func lcsReportsMatchesFromTheEnd() {
        redis.expectSession(
            """
            MSET a replicated b duplicates => OK
            LCS a b => 'plicate'
            SET b rexlixted => OK
            LCS a b LEN => 7
            LCS a b IDX => ['matches' [[[7 9] [6 8]] [[3 4] [3 4]] [[0 1] [0 1]]] 'len' 7]
            LCS a b IDX MINMATCHLEN 3 WITHMATCHLEN => ['matches' [[[7 9] [6 8] 3]] 'len' 7]
            LCS a absent => ''
            LCS a b IDX LEN => ERR If you want both...
            SETRANGE a 4096 x => 4097
            LCS a a => ERR the strings are too long for LCS...
            """)
    }

    @Test func bitsAreAddressedFromTheMostSignificantBit() {
        redis.expectSession(
            """
            BITPOS k 0 => 0
            BITPOS k 1 => -1
            SETBIT k 17 0 => 0
            STRLEN k => 3
            SETBIT k 9 1 => 0
            SETBIT k 9 1 => 1
            SETBIT k 15 1 => 0
            GET k => '\0A\0'
            GETBIT k 4294967295 => 0
            GETBIT k 4294967296 => ERR bit offset is not an integer or out of range
            SETBIT k 4294967295 1 => ERR string exceeds maximum allowed size...
            SETBIT k 0 2 => ERR bit is not an integer or out of range
            BITCOUNT k => 2
            BITCOUNT k -1 -1 => 0
            BITCOUNT k 10 15 BIT => 1
            BITCOUNT k 10 14 BIT => 0
            BITCOUNT k 0 => ERR syntax error
            BITPOS k 1 10 -1 BIT => 15
            BITOP NOT n k => 3
            BITPOS n 0 2 => 24
            BITPOS n 0 2 -1 => -1
            BITPOS n 0 3 => -1
            """)
    }

    @Test func bitFieldsHaveAnyWidthAndOffset() {
        redis.expectTranscript(
            """
            bitfield k get u8 0 => [:0]
            exists k => :0
            bitfield k set u8 #1 65 set u4 4 15 get i4 4 get u12 4 get u8 4294967295 => [:0 :0 :-1 :3905 :0]
            bitfield k set i64 3 \(Int64.min) incrby i64 3 -1 get u3 0 => [:\(0x7A08 << 48) :\(Int64.max) :0]
            strlen k => :9
            bitfield_ro k get u63 4 get i1 3 => [:\(Int64.max) :0]
            bitfield_ro k set u8 0 1 => !ERR BITFIELD_RO only supports
            bitfield k set u8 0 1 get u64 0 => !ERR Invalid bitfield type
            bitfield k get i64 #\(Int64.max) => !ERR bit offset
            bitfield k set u8 4294967295 1 => !ERR string exceeds maximum allowed size
            bitfield k incrby u8 0 => !ERR syntax error
            """)
    }

    @Test func bitFieldsWrapSaturateOrFail() {
        redis.expectTranscript(
            """
            bitfield k incrby u2 0 5 incrby i3 2 4 => [:1 :-4]
            bitfield k overflow sat incrby u2 0 9 incrby i3 2 -9 set u2 8 -1 get u2 8 => [:3 :-4 :0 :3]
            bitfield k overflow fail incrby u2 0 1 incrby u2 0 -3 set i8 16 128 => [null :0 null]
            strlen k => :3
            bitfield k overflow sat set i8 16 \(Int64.min) get i8 16 => [:0 :-128]
            bitfield k overflow other => !ERR Invalid OVERFLOW type
            """)
    }

    @Test func bitopPadsShorterSources() {
        redis.expectSession(
            """
            MSET a ab b C => OK
            BITOP AND d a b => 2
            GET d => 'A\0'
            BITOP OR d b a => 2
            GET d => 'cb'
            BITOP XOR d a b b => 2
            GET d => 'ab'
            BITOP OR d absent => 0
            EXISTS d => 0
            BITOP NOT d a b => ERR BITOP NOT must be called with a single source key.
            """)
        redis.limits.maximumReadBytes = 5
        redis.expectSession("BITOP OR d a a a => ERR the command combines more than 5 bytes...")
    }
}
