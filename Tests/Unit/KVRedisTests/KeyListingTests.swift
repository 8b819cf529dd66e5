import KVProtocols
import KVRedisCommands
import Testing

struct KeyListingTests {
    /// A sorted store whose tombstones use up a page, as those of a backend do.
    private final class Store: RecordSource {
        let environment = MemoryDatabase()
        var limits = CommandLimits()
        var value: Bytes = []
        var deleted = 0..<0
        private(set) var scans = 0
        private let count: Int
        private let name: (Int) -> Key
        private var seed: UInt64 = 0

        /// - Parameter name: ascending.
        init(count: Int, name: @escaping (Int) -> String = { "key:\(1_000_000 + $0)" }) {
            self.count = count
            self.name = { Key(unchecked: Array("{test}0/\(name($0))".utf8)) }
        }

        func read(_ keys: [Key]) -> [Record?] {
            keys.map { key in
                key == environment.layout.rootKey
                    ? nil : Record(key: key, version: Version(ballot: .zero, sequence: 1), value: value, expiresAt: 0)
            }
        }

        func scan(prefix: Bytes, after: Key?, limit: Int) -> (keys: [Key], resumeAfter: Key?) {
            scans += 1
            var (low, high) = (0, count)
            while low < high {
                let middle = (low + high) / 2
                if let after, name(middle) <= after { low = middle + 1 } else { high = middle }
            }
            let page = low..<min(low + limit, count)
            let live = page.clamped(to: deleted) == page ? [] : page.filter { !deleted.contains($0) }
            return (live.map(name), page.upperBound < count ? name(page.upperBound - 1) : nil)
        }

        func run(_ command: String, isOutsideTransactionOrScript: Bool = true, at position: Bytes? = nil) throws -> (
            Reply, Bytes?
        ) {
            (seed, scans) = (seed + 1, 0)
            let records = RecordSet(source: self, now: 1, limits: limits)
            let keyspace = Keyspace(records: records, layout: environment.layout, seed: seed)
            let context = CommandContext(keyspace: keyspace, environment: environment, database: 0, version: .resp2)
            (context.isOutsideTransactionOrScript, context.resumePosition) = (isOutsideTransactionOrScript, position)
            let arguments = command.split(separator: " ").map { Array($0.utf8) }
            return (try context.call(CommandTable.resolve(arguments), arguments), context.nextResumePosition)
        }
    }

    /// The keys of each call of a whole iteration.
    private func pages(_ scan: (_ cursor: String) throws -> Reply) throws -> [[Reply]] {
        var (pages, cursor) = ([[Reply]](), "0")
        repeat {
            guard case .array(let parts) = try scan(cursor), case .bulk(let next) = parts[0],
                case .array(let keys) = parts[1]
            else { throw MalformedBytes() }
            pages.append(keys)
            cursor = next.text
            try #require(pages.count < 1_000)
        } while cursor != "0"
        return pages
    }

    @Test func patternsMatchTheKeyAndNotItsStoredForm() {
        let redis = MemoryDatabase()
        let long = String(repeating: "x", count: 500)
        redis.expectSession(
            """
            MSET "" 1 50% 1 50%25 1 é 1 \(long)a 1 \(long)b 1 => OK
            DBSIZE => 6
            KEYS "" => ['']
            KEYS 50% => ['50%']
            KEYS é* => ['é']
            KEYS \(long)b* => ['\(long)b']
            SCAN 0 MATCH *%2? TYPE STRING => ['0' ['50%25']]
            SCAN 0 TYPE list => ['0' []]
            SCAN x => ERR invalid cursor
            SCAN 0 COUNT 0 => ERR syntax error
            """)
    }

    @Test func scanReturnsEveryKeyOnceWhileKeysAreDeleted() throws {
        let redis = MemoryDatabase()
        let keys = [[]] + (0..<40).map { Bytes(repeating: UInt8($0 * 6), count: $0 % 2 == 0 ? 3 : 450) }
        for key in keys { redis.run([Array("SET".utf8), key, []]) }
        let found = try pages { cursor in
            let reply = redis("SCAN", cursor, "COUNT", 1)
            if case .array(let parts) = reply, case .array(let page) = parts[1], case .bulk(let key) = page.first {
                redis.run([Array("DEL".utf8), key])
            }
            return reply
        }
        #expect(found.count == keys.count)
        #expect(Set(found.joined()) == Set(keys.map(Reply.bulk)))
    }

    @Test func scanGetsPastTombstonesInBoundedSteps() throws {
        let store = Store(count: 15_020)
        store.deleted = 5..<15_005
        let found = try pages { cursor in
            defer { #expect(store.scans <= 10) }
            return try store.run("SCAN \(cursor)").0
        }
        #expect(found.map(\.count) == [5, 10, 5])
        #expect(Set(found.joined()).count == 20)
    }

    @Test func scanByTypeStaysWithinTheLimitOnReads() throws {
        let store = Store(count: 100)
        (store.value, store.limits.valueBytes, store.limits.maximumReadBytes) = (
            Bytes(repeating: 0, count: 100), 100, 2_000
        )
        let found = try pages { try store.run("SCAN \($0) COUNT 1000 TYPE string").0 }
        #expect(Array(found.joined()) == (0..<100).map { .text("key:\(1_000_000 + $0)") })
    }

    @Test func listingLongKeysStaysWithinTheLimitOnReads() throws {
        let redis = MemoryDatabase()
        for number in 0..<50 { redis("SET", String(repeating: "k", count: 500) + String(number), "") }
        redis.limits.maximumReadBytes = 8_000
        #expect(Set(try pages { redis("SCAN", $0, "COUNT", 1_000) }.joined()).count == 50)
    }

    @Test func dbsizeRunsInStepsOnlyAsAStandaloneCommand() throws {
        let store = Store(count: 10_007)
        store.deleted = 3..<9_998
        let (first, position) = try store.run("DBSIZE")
        #expect(first == .integer(5))
        #expect(try store.run("DBSIZE", at: position) == (.integer(7), nil))
        #expect(try store.run("DBSIZE", isOutsideTransactionOrScript: false) == (.integer(12), nil))
    }

    @Test func scansOverTooManyRecordsFail() throws {
        let store = Store(count: 1_000_000)
        store.deleted = 0..<999_999
        #expect(throws: CommandAbort.self) { try store.run("KEYS *", isOutsideTransactionOrScript: false) }
        #expect(
            try store.run("RANDOMKEY").0
                == .failure("ERR too many deleted keys are waiting to be purged; try again later"))
        #expect(store.scans <= 1_025)
    }

    @Test func aScanThatSkipsDeletedKeysIsChargedForThemAndRunsOnce() throws {
        let store = Store(count: 10_000)
        store.deleted = 0..<9_000
        let records = RecordSet(source: store, now: 1, limits: store.limits)
        let first = try records.scan(prefix: [], after: nil, limit: 1)
        #expect(first.keys.isEmpty && first.resumeAfter != nil)
        #expect(records.budget.totalWork >= 100_000 + 1_500 * KeyScan.maximumEntries(forLimit: 1))
        #expect(try records.scan(prefix: [], after: nil, limit: 1) == first)
        #expect(store.scans == 1)
        #expect(try records.scan(prefix: [], after: first.resumeAfter, limit: 1).resumeAfter != first.resumeAfter)
    }

    @Test func randomkeyReachesEveryKeyOfASmallDatabase() {
        let redis = MemoryDatabase()
        #expect(redis("RANDOMKEY") == .null)
        let keys: [Bytes] = [[], [0xFF], [0x61], Bytes(repeating: 0x61, count: 500)]
        for key in keys { redis.run([Array("SET".utf8), key, []]) }
        #expect(Set((0..<60).map { _ in redis("RANDOMKEY") }) == Set(keys.map(Reply.bulk)))
    }

    @Test func randomkeySpreadsOverALargeDatabase() throws {
        let store = Store(count: 1_000_000)
        let keys = try (0..<60).map { _ in try store.run("RANDOMKEY").0.encoded(as: .resp2) }
        #expect(Set(keys).count == 60)
        let leadingDigit = "$11\r\nkey:1".utf8.count
        #expect(Set(keys.map { $0[leadingDigit] }).count == 10)
    }

    @Test func randomkeyIsNotBiasedTowardsAKeyThatIsAPrefixOfOthers() throws {
        let store = Store(count: 131) { $0 == 0 ? "p" : "p\($0 <= 65 ? "a" : "b")\(100 + $0)" }
        let draws = try (0..<600).count { _ in try store.run("RANDOMKEY").0 == .text("p") }
        #expect((1..<30).contains(draws))
    }

    @Test func randomkeyReachesEveryBranch() throws {
        let branches = ["é", "ê", "\u{D7FF}", "\u{10FFFF}"]
        let store = Store(count: 800) { "p\(branches[$0 / 200])\(100 + $0 % 200)" }
        let found = try (0..<40).map { _ in
            guard case .bulk(let key) = try store.run("RANDOMKEY").0 else { throw MalformedBytes() }
            return String(key.text.prefix(2))
        }
        #expect(Set(found) == Set(branches.map { "p" + $0 }))
    }
}
