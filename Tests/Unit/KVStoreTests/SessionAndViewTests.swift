import KVClient
import KVProtocols
import KVStoreTesting
import KVTestSupport
import Testing

/// Each test runs in process and over HTTP.
@Suite(.timeLimit(.minutes(5))) struct SessionAndViewTests {
    private func withStore(_ isLocal: Bool, _ body: (StoreClient, TestCluster) async throws -> Void) async throws {
        try await withTestCluster(nodes: 1, settings: ["cluster.partitions": 4]) { cluster in
            try await body((isLocal ? cluster.nodes[0].store : cluster.store).withTimeout(.seconds(120)), cluster)
        }
    }

    private func wait(for view: LiveView, _ condition: (ViewSnapshot) -> Bool) async throws {
        for try await snapshot in view where condition(snapshot) { return }
        Issue.record("the view ended")
    }

    @Test(arguments: [true, false])
    func `a session renews silently, reports losses and deletes only its own keys`(isLocal: Bool) async throws {
        try await withStore(isLocal) { store, _ in
            var events = store.watch(key: "kept", heartbeat: .seconds(60)).makeAsyncIterator()
            #expect(try await events.next() == .reset)
            try await store.withSession(ttl: .seconds(9)) { session in
                try await session.put(["kept": "1", "gone": "2", "replaced": "3", "deleted": "4"])
                let first = try await store.get("kept")?.expiresAt
                try await session.delete("deleted")
                _ = try await store.batch([.delete("gone"), .put("replaced", "other")])
                #expect(await session.waitForLoss()?.isEmpty == false)
                try await eventually("both losses") { session.lost.count == 2 }
                #expect(session.lost.allSatisfy { $0.key == $0.reason.rawValue })
                try await eventually("a renewal") { try await store.get("kept")?.expiresAt != first }
                try await session.put("gone", "again")
                #expect(session.holds("gone") && session.lost.map(\.key) == ["replaced"])
            }
            #expect(try await store.keys().reduce([]) { $0 + [$1] } == ["replaced"])
            var kinds: [Change.Kind] = []
            while kinds.count < 2, case .change(let change)? = try await events.next() { kinds.append(change.kind) }
            #expect(kinds == [.put, .delete])
        }
    }

    @Test(arguments: [true, false])
    func `a cancelled session deletes its thousand keys`(isLocal: Bool) async throws {
        try await withStore(isLocal) { store, _ in
            let task = Task {
                try await store.withSession(ttl: .seconds(600)) { session in
                    try await session.put(Dictionary(uniqueKeysWithValues: (0..<1_000).map { ("s/\($0)", $0) }))
                    try await Task.sleep(for: .seconds(600))
                }
            }
            try await eventually("the first keys") { try await store.count(prefix: "s/") > 0 }
            task.cancel()
            await #expect(throws: CancellationError.self) { try await task.value }
            #expect(try await store.count(prefix: "s/") == 0)
        }
    }

    @Test(arguments: [true, false])
    func `a view applies transactions atomically and survives an outage`(isLocal: Bool) async throws {
        try await withStore(isLocal) { store, cluster in
            _ = try await store.batch((0..<1_001).map { .put("{v}m\($0)", "") } + [.put("other", "")])
            // The two counters are on different pages of the listing.
            let writer = Task {
                while !Task.isCancelled { try await store.transaction(then: [.increment("{v}a"), .increment("{v}z")]) }
            }
            defer { writer.cancel() }
            try await store.withView("{v}") { view in
                var seen: [Int] = []
                for try await snapshot in view.prefix(20) {
                    #expect(snapshot["{v}a"]?.value == snapshot["{v}z"]?.value)
                    seen.append(try snapshot["{v}a"]?.decoded(as: Int.self) ?? 0)
                }
                #expect(seen == seen.sorted())
                writer.cancel()
                try await cluster.stop(0)
                try await wait(for: view) { !$0.isCurrent }
                #expect(view.snapshot.count == 1_003)
                try await cluster.start(0)
                try await store.delete("{v}m0")
                try await wait(for: view) { $0.isCurrent && $0.count == 1_002 }
            }
            #expect(
                try await storeError { try await store.withView("o", maximumBytes: 1) { _ in } }.code
                    == "view_too_large")
        }
    }

    @Test(arguments: [true, false])
    func `puts, batches and transactions can keep the expiry`(isLocal: Bool) async throws {
        try await withStore(isLocal) { store, _ in
            let version = try await store.put("k", "0", ttl: .seconds(600))
            let expiry = try #require(try await store.get("k")?.expiresAt)
            try await store.put("k", "1", keepTTL: true, .ifVersion(version))
            #expect(try await storeError { try await store.put("k", "", keepTTL: true, .ifAbsent) }.kind == .conflict)
            #expect(try await store.batch([.put("k", "2", keepTTL: true)]).map(\.error) == [nil])
            try await store.transaction(if: [.value("k", "2")], then: [.put("k", value: 3, keepTTL: true)])
            let entry = try await store.get("k")
            #expect(entry?.expiresAt == expiry && entry?.value == Array("3".utf8))
            try await store.put("k", "4", keepTTL: false)
            try await store.put("new", "", keepTTL: true)
            #expect(try await store.entries().reduce([]) { $0 + [$1.expiresAt] } == [nil, nil])
        }
    }
}
