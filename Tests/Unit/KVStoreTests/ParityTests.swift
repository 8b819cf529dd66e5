import KVClient
import KVProtocols
import KVStoreTesting
import KVTestSupport
import Testing

/// The in-process client and the HTTP client give the same results and errors.
@Suite(.enabled(if: !TestRun.isShort, "`make test-all` runs it")) struct ParityTests {
    /// Runs calls under its own prefix, and records each result without that prefix and without version numbers.
    private struct Transcript {
        let store: StoreClient
        let tag: String
        private(set) var lines: [String] = []

        func key(_ name: some CustomStringConvertible) -> String { "{\(tag)}/\(name)" }

        mutating func note(_ call: String, _ body: (Transcript) async throws -> Any) async {
            let result: String
            do { result = Self.text(try await body(self)) } catch { result = Self.text(error) }
            lines.append("\(call) -> \(result.replacing(tag, with: ""))")
        }

        private static func text(_ value: Any) -> String {
            switch value {
            case let error as StoreError:
                "\(error.kind) \(error.code) \(error.mayHaveHappened) \(error.version != nil)"
                    + (error.results.isEmpty ? "" : text(error.results))
            case is Version: "version"
            case let entry as Entry:
                "\(entry.key) \(entry.value.prefix(20)) \(entry.value.count) \(entry.expiresAt != nil)"
            case let expiry as Expiry:
                "expiry \(expiry.ttl.map { $0 > .seconds(500) } as Any) \(expiry.expiresAt != nil)"
            case let result as BatchResult:
                text([result.entry as Any, result.version as Any, result.number as Any, result.error as Any])
            case let result as TransactionResult: "\(result.isCommitted) \(text(result.results))"
            case let list as [Any]: "[\(list.map(text).joined(separator: ", "))]"
            default: "\(value)"
            }
        }
    }

    private struct Generator: RandomNumberGenerator {
        var state: UInt64

        mutating func next() -> UInt64 {
            state &+= 0x9E37_79B9_7F4A_7C15
            let mixed = (state ^ state >> 30) &* 0xBF58_476D_1CE4_E5B9
            return mixed ^ mixed >> 31
        }
    }

    private func compare(nodes: Int, _ script: (inout Transcript) async throws -> Void) async throws -> [String] {
        try await withTestCluster(nodes: nodes, settings: ["cluster.partitions": 8]) { cluster in
            var (local, remote) = (
                Transcript(store: try cluster.nodes[0].store.withTimeout(.seconds(120)), tag: "LLL"),
                Transcript(store: try cluster.store.withTimeout(.seconds(120)), tag: "RRR")
            )
            try await script(&local)
            try await script(&remote)
            for (inProcess, http) in zip(local.lines, remote.lines) { #expect(inProcess == http) }
            return local.lines
        }
    }

    @Test func `generated calls have the same outcomes`() async throws {
        let lines = try await compare(nodes: 3) { transcript in
            var random = Generator(state: 67)
            for _ in 0..<300 { await Self.step(&transcript, &random) }
        }
        for outcome in [
            "conflict condition_failed", "invalid not_a_number", "invalid duplicate_key", "-> true [", "-> false [",
        ] {
            #expect(lines.contains { $0.contains(outcome) }, "no call had the outcome \(outcome)")
        }
    }

    private static func step(_ transcript: inout Transcript, _ random: inout Generator) async {
        let names = ["a", "b", "dir/c", "dir/d", "é ?%"]
        let store = transcript.store
        let keys = (0..<3).map { _ in transcript.key(names.randomElement(using: &random)!) }
        let (key, value) = (keys[0], ["7", "text", "", "9223372036854775807"].randomElement(using: &random)!)
        let ttl: Duration? = Bool.random(using: &random) ? .seconds(600) : nil
        let operations: [BatchOperation] = keys.map {
            [.get($0), .put($0, value, ttl: ttl), .delete($0), .increment($0, by: 2, ttl: ttl)].randomElement(
                using: &random)!
        }
        let (isStale, choice) = (Bool.random(using: &random), Int.random(in: 0..<14, using: &random))
        func version() async throws -> Version {
            isStale ? Version("1.1.1")! : try await store.get(key)?.version ?? .zero
        }
        await transcript.note("call \(choice)") { transcript in
            switch choice {
            case 0: try await store.get(key) as Any
            case 1, 2: try await store.put(key, value, ttl: ttl)
            case 3: try await store.put(key, value, .ifAbsent)
            case 4: try await store.put(key, value, .ifVersion(version()))
            case 5: try await store.delete(key, ifVersion: isStale ? nil : version())
            case 6: try await store.increment(key, by: 3, ttl: ttl)
            case 7: try await store.ttl(key) as Any
            case 8: try await store.setTTL(key, ttl, ifVersion: isStale ? version() : nil) as Any
            case 9: try await store.batch(operations)
            case 10:
                try await store.transaction(
                    if: [isStale ? .exists(key) : .value(key, value)], then: operations, else: [.get(key)])
            case 11:
                try await store.keys(transcript.key(""), delimiter: isStale ? "/" : nil).reduce(into: []) {
                    $0.append($1)
                }
            case 12: try await store.entries(transcript.key("")).reduce(into: []) { $0.append($1) }
            default:
                try await isStale
                    ? store.count(prefix: transcript.key("")) : store.delete(prefix: transcript.key("dir/"))
            }
        }
    }

    @Test func `limits are the same`() async throws {
        let megabyte = [UInt8](repeating: 120, count: 1 << 20)
        let lines = try await compare(nodes: 1) { transcript in
            await transcript.note("empty key") { try await $0.store.get("") as Any }
            await transcript.note("long key") { try await $0.store.put(String(repeating: "k", count: 481), "") }
            await transcript.note("zero ttl") { try await $0.store.put($0.key(0), "", ttl: .zero) }
            await transcript.note("empty delimiter") {
                try await $0.store.keys(delimiter: "").first { _ in true } as Any
            }
            await transcript.note("bad watch") { try await $0.store.watch(key: "").first { _ in true } as Any }
            await transcript.note("slots") { try await $0.store.transaction(then: [.get("x"), .get("y")]) }
            await transcript.note("large transaction") {
                try await $0.store.transaction(then: [.put($0.key(0), megabyte), .put($0.key(1), "1")])
            }
            // These are rejected by the HTTP parser first, which has its own codes.
            await transcript.note("large value") { own in
                try await storeError { try await own.store.put(own.key(0), megabyte + [1]) }.kind
            }
            await transcript.note("long transaction") { own in
                try await storeError { try await own.store.transaction(then: (0..<129).map { .get(own.key($0)) }) }.kind
            }
            await transcript.note("large batch") { own in
                try await own.store.batch(
                    (0..<5).map { .put(own.key($0), megabyte) } + (0..<5).map { .get(own.key($0)) })
            }
            await transcript.note("long batch") { own in
                try await own.store.batch((0..<1_100).map { .put(own.key("n/\($0)"), "v") }).count { $0.version != nil }
            }
            await transcript.note("pages") {
                try await $0.store.keys($0.key("n/")).reduce(into: Set()) { $0.insert($1) }.count
            }
            await transcript.note("range") {
                let (store, prefix) = ($0.store, $0.key("n/"))
                let all: [String] = try await store.keys(prefix).reduce(into: []) { $0.append($1) }
                let first = store.keys(prefix, start: all[1], limit: 1_001)
                #expect(try await first.reduce(into: []) { $0.append($1) } == Array(all[1...].prefix(1_001)))
                let inner = store.entries(start: all[2], end: all[5])
                #expect(try await inner.reduce(into: []) { $0.append($1.key) } == Array(all[2..<5]))
                #expect(try await store.count(prefix: prefix, end: all[7]) == 7)
                await #expect(throws: StoreError.self) { try await store.count(start: "\0") }
                return try await store.count(prefix: prefix, start: all[7])
            }
            await transcript.note("prefix") { try await $0.store.delete(prefix: $0.key("")) }
        }
        #expect(lines.prefix(9).allSatisfy { $0.contains("-> invalid") }, "\(lines.prefix(9))")
        #expect(lines[9].ranges(of: "1048576").count == 5)
        #expect(lines.suffix(4) == ["long batch -> 1100", "pages -> 1100", "range -> 1093", "prefix -> 1105"])
    }

    @Test func `watches report the same changes, and resume at each other's positions`() async throws {
        try await withTestCluster(nodes: 1) { cluster in
            let (local, remote) = (cluster.nodes[0].store, cluster.store)
            let watches = [local.watch("{w}"), remote.watch("{w}")]
            var iterators = watches.map { $0.makeAsyncIterator() }
            for index in 0..<2 { #expect(try await iterators[index].next() == .reset) }
            try await local.transaction(then: [.put("{w}a", "1"), .put("{w}b", "2", ttl: .milliseconds(200))])
            try await local.delete("{w}a")
            var events: [[WatchEvent]] = [[], []]
            for index in 0..<2 {
                for _ in 0..<4 { events[index].append(try #require(try await iterators[index].next())) }
            }
            #expect(events[0] == events[1])
            let kinds = events[0].compactMap { if case .change(let change) = $0 { change.kind } else { nil } }
            #expect(kinds.sorted { $0.rawValue < $1.rawValue } == [.delete, .expire, .put, .put])

            try await local.put("{w}last", "3")
            for (store, position) in [(remote, watches[0].position), (local, watches[1].position)] {
                try #require(position != nil)
                for try await event in store.watch("{w}", after: position) {
                    guard case .change(let change) = event else { throw StoreNode.Failure("the watch was reset") }
                    if change.key == "{w}last" { break }
                }
            }
            #expect(try await local.watch(after: "invalid").first { _ in true } == .reset)
        }
    }

    @Test func `a lock is exclusive across in-process and HTTP clients`() async throws {
        try await withTestCluster { cluster in
            try await withThrowingTaskGroup(of: Void.self) { group in
                for store in cluster.nodes.map(\.store) + [cluster.store] {
                    group.addTask {
                        for _ in 0..<5 {
                            try await store.withLock("lock") { _ in
                                _ = try await store.put("count", value: (store.get("count", as: Int.self) ?? 0) + 1)
                            }
                        }
                    }
                }
                try await group.waitForAll()
            }
            #expect(try await cluster.store.get("count", as: Int.self) == 20)
        }
    }
}
