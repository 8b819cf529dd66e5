import KVProtocols
import KVRedisCommands
import Testing

struct KeyCommandTests {
    private let redis = MemoryDatabase()

    @Test func repeatedKeysCountAsInRedis() {
        redis.expectSession(
            """
            MSET a 1 b 2 => OK
            EXISTS a a c => 2
            TOUCH a b c => 2
            DEL a a c => 1
            UNLINK b => 1
            TYPE b => none
            """)
    }

    @Test func expiryConditionsTreatNoExpiryAsInfinite() {
        redis.expectSession(
            """
            EXPIRE k 10 => 0
            SET k v => OK
            EXPIRE k 10 XX => 0
            EXPIRE k 10 GT => 0
            EXPIRE k 10 LT => 1
            EXPIRE k 20 NX => 0
            EXPIRE k 10 GT => 0
            EXPIRE k 10 LT => 0
            PEXPIRE k 10500 GT XX => 1
            TTL k => 11
            EXPIRETIME k => 1700000011
            PEXPIRETIME k => 1700000010500
            PERSIST k => 1
            PERSIST k => 0
            EXPIRETIME k => -1
            EXPIRE k 1 NX GT => ERR NX and XX, GT or LT options at the same time are not compatible
            EXPIRE k 1 LT GT => ERR GT and LT options at the same time are not compatible
            EXPIRE k 1 Soon => ERR Unsupported option Soon
            EXPIRE k -9223372036854776 => ERR invalid expire time in 'expire' command
            PEXPIREAT k 9223372036854775807 => 1
            EXPIRETIME k => 9223372036854776
            """)
    }

    @Test(arguments: ["EXPIREAT k 0", "PEXPIRE k -1700000000000", "EXPIRE k 0", "PEXPIREAT k -9223372036854775808"])
    func aPastDeadlineDeletesTheKey(command: String) {
        redis.expectSession("SET k v => OK\n\(command) => 1\nTTL k => -2")
        #expect(redis.records.isEmpty)
    }

    @Test func aKeyIsAbsentOnceItsDeadlineIsReached() {
        redis("SET", "k", 7, "PX", 10)
        redis.now += 9
        redis.expectSession("PTTL k => 1")
        redis.now += 1
        redis.expectSession("GET k => nil\nDBSIZE => 0\nDEL k => 0\nINCR k => 1\nTTL k => -1")
    }

    @Test func renameMoveAndCopyCarryTheExpiry() {
        redis.expectSession(
            """
            RENAME a a => ERR no such key
            SETEX a 9 1 => OK
            SET b 2 => OK
            RENAME a a => OK
            RENAMENX a a => 0
            RENAMENX a b => 0
            COPY a b => 0
            COPY a a => ERR source and destination objects are the same
            COPY a a DB 1 => 1
            RENAME a b => OK
            MGET a b => [nil '1']
            MOVE b 0 => ERR source and destination objects are the same
            MOVE b 16 => ERR DB index is out of range
            MOVE b 1 => 1
            SET a 3 => OK
            MOVE a 1 => 0
            COPY a a REPLACE DB 1 => 1
            SELECT 1 => OK
            MGET a b => ['3' '1']
            TTL a => -1
            TTL b => 9
            """)
    }

    @Test func aPagedListMovesWithoutRewritingItsPagesAndACopyIsIndependent() throws {
        redis.limits.pageBytes = 96
        for number in 0..<100 { redis("RPUSH", "a", number) }
        redis.expectSession("RENAME a b => OK")
        #expect(redis.writes == 2)
        redis.expectSession(
            """
            COPY b c => 1
            LSET c 50 changed => OK
            RPUSH b last => 101
            MOVE b 1 => 1
            LRANGE c 49 50 => ['49' 'changed']
            LINDEX c -1 => '99'
            SELECT 1 => OK
            LRANGE b 49 50 => ['49' '50']
            """)
        #expect(!redis.records.keys.contains { $0.hasPrefix(redis.layout.reclaimTasksPrefix) })
    }

    @Test func aFailedRenameKeepsTheSource() {
        let tooLong = String(repeating: "k", count: CommandLimits.maximumKeyBytes + 1)
        redis.expectSession("SET a 1 => OK\nRENAME a \(tooLong) => ERR the key has 65537 bytes...\nGET a => '1'")
    }

    @Test func databasesAreSwappedAndFlushedSeparately() {
        redis.expectSession(
            """
            SET a 0 => OK
            SWAPDB 0 15 => OK
            SET a 15 => OK
            FLUSHDB now => ERR syntax error
            FLUSHDB async => OK
            GET a => nil
            SELECT 15 => OK
            GET a => '0'
            SWAPDB 16 x => ERR invalid second DB index
            SWAPDB 0 16 => ERR DB index is out of range
            FLUSHALL SYNC => OK
            DBSIZE => 0
            """)
    }

    @Test func aCorruptValueCanBeFoundReplacedAndDeleted() throws {
        try redis.commit { context in
            for key: Bytes in [[0x61], [0x62]] {
                try context.keyspace.records.put(context.keyspace.storedKey(key, in: 0), .init(Envelope.magic))
            }
        }
        redis.expectSession(
            """
            GET a => ERR the stored value of 'a' is corrupt...
            SCAN 0 => ['0' ['a' 'b']]
            SCAN 0 TYPE string => ['0' []]
            DEL a => 1
            SET b 1 XX KEEPTTL => OK
            GET b => '1'
            """)
    }
}
