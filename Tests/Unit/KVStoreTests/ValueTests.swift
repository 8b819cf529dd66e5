import Foundation
import KVClient
import KVProtocols
import KVStoreTesting
import KVTestSupport
import Synchronization
import Testing

@Suite struct ValueTests {
    private struct Cart: Codable, Equatable {
        var owner: String
        var items: [Int]
    }

    @Test func `text, bytes and JSON have their natural stored form`() async throws {
        try await withTestCluster(nodes: 1) { cluster in
            let store = cluster.nodes[0].store
            func check<Value: Codable & Equatable>(_ value: Value, _ stored: some Collection<UInt8>) async throws {
                try await store.put("key", value: value)
                #expect(try await cluster.store.get("key")?.value == Array(stored))
                #expect(try await store.get("key", as: Value.self) == value)
            }
            try await check("grüß \"dich\"", "grüß \"dich\"".utf8)
            try await check([0, 255] as [UInt8], [0, 255])
            try await check(Data([0, 255]), [0, 255])
            try await check([Int](), "[]".utf8)
            try await check(Cart(owner: "a/b", items: [1]), #"{"items":[1],"owner":"a/b"}"#.utf8)
            try await check(41, "41".utf8)
            #expect(try await store.increment("key") == 42)
            #expect(try await store.get("absent", as: Cart.self) == nil)
        }
    }

    @Test func `a value of another type is an error that names the field, and is kept`() async throws {
        try await withTestCluster(nodes: 1) { cluster in
            let store = cluster.nodes[0].store
            try await store.put("cart", #"{"owner":"secret","items":["secret"]}"#)
            let error = try await storeError { try await store.update("cart", as: Cart.self) { _ in nil } }
            #expect(error.kind == .invalid && error.code == "bad_value")
            #expect(error.message.contains("items") && !error.message.contains("secret"), "\(error)")
            #expect(try await store.get("cart") != nil)

            #expect(error.localizedDescription == error.message)
            let optional = try await storeError { try await store.put("optional", value: String?.some("text")) }
            #expect(optional.code == "bad_value")

            try await store.put("bytes", [0xFF])
            #expect(try await storeError { _ = try await store.get("bytes", as: String.self) }.code == "bad_value")
            #expect(try await storeError { try await store.put("number", value: Double.nan) }.code == "bad_value")
        }
    }

    @Test func `concurrent updates lose no change`() async throws {
        try await withTestCluster { cluster in
            let stores = try (cluster.nodes.map(\.store) + [cluster.store]).map { try $0.withTimeout(.seconds(120)) }
            try await withThrowingTaskGroup(of: Void.self) { group in
                for number in 0..<40 {
                    group.addTask {
                        try await stores[number % 4].update("list", as: [Int].self) { ($0 ?? []) + [number] }
                    }
                }
                try await group.waitForAll()
            }
            #expect(try await cluster.store.get("list", as: [Int].self)?.sorted() == Array(0..<40))
        }
    }

    @Test func `one client's updates of a key do not compete`() async throws {
        try await withTestCluster(nodes: 1) { cluster in
            let store = try cluster.store.withTimeout(.seconds(120))
            final class Runs: Sendable { let count = Atomic(0) }
            let runs = Runs()
            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<100 {
                    group.addTask {
                        try await store.update("count", as: Int.self) {
                            runs.count.add(1, ordering: .relaxed)
                            return ($0 ?? 0) + 1
                        }
                    }
                }
            }
            let counts = [try await store.get("count", as: Int.self), runs.count.load(ordering: .relaxed)]
            #expect(counts == [100, 100])
        }
    }

    @Test func `an update keeps, sets or deletes the value, and rethrows its closure's error`() async throws {
        try await withTestCluster(nodes: 1) { cluster in
            for store in [cluster.nodes[0].store, cluster.store] {
                try await store.update("key", as: Int.self, ttl: .seconds(600)) { _ in 1 }
                let expiresAt = try #require(try await store.get("key")?.expiresAt)
                // Inside `#expect`, Swift 6.3 confuses this closure with a later one.
                let updated = try await store.update("key", as: Int.self) { $0.map { $0 + 1 } }
                #expect(updated == 2)
                #expect(try await store.get("key")?.expiresAt == expiresAt)
                await #expect(throws: TestFailure.self) {
                    try await store.update("key", as: Int.self) { _ in throw TestFailure(what: "this error") }
                }
                #expect(try await store.get("key", as: Int.self) == 2)
                for _ in 0..<2 { try await store.update("key", as: Int.self) { _ in nil } }
                let left = try await store.get("key")
                #expect(left == nil)
            }
        }
    }

    @MainActor @Test func `closures may use the state of their actor`() async throws {
        final class Counter { var calls = 0 }
        let counter = Counter()
        try await withTestCluster(nodes: 1) { cluster in
            try await cluster.store.update("key", as: Int.self) { _ in
                counter.calls += 1
                return counter.calls
            }
            MainActor.assertIsolated()
        }
        #expect(counter.calls == 1)
    }

    @Test(arguments: [StoreError.Kind.outcomeUnknown, .notApplied])
    func `an update retries conflicts and nothing else`(last: StoreError.Kind) async throws {
        let connection = FailingConnection([.conflict, .conflict, last, .conflict])
        let error = try await storeError { try await StoreClient(connection).update("key", as: Int.self) { _ in 1 } }
        #expect(error.kind == last)
        #expect(connection.failures.withLock { $0 } == [.conflict])
    }

    @Test func `an update that keeps conflicting fails at its timeout and reports the cause`() async throws {
        let connection = FailingConnection(Array(repeating: .conflict, count: 10_000), timeout: .seconds(1))
        let error = try await storeError { try await StoreClient(connection).update("key", as: Int.self) { _ in 1 } }
        #expect(error.kind == .conflict && error.message.contains("until the timeout"))
    }
}

/// Has no keys, and fails each put with the next error.
private final class FailingConnection: StoreConnection {
    let timeout: Duration
    let failures: Mutex<[StoreError.Kind]>
    private let unused = StoreError(.invalid, "an update does not make this call")

    init(_ failures: [StoreError.Kind], timeout: Duration = .seconds(600)) {
        self.failures = Mutex(failures)
        self.timeout = timeout
    }

    func put(_: String, _: [UInt8], _: Lifetime, _: StoreClient.Condition) throws(StoreError) -> Version {
        throw StoreError(failures.withLock { $0.removeFirst() }, "injected")
    }

    func get(_: String) -> Entry? { nil }
    func with(timeout: Duration) -> Self { self }
    func delete(_: String, _: StoreClient.Condition) throws(StoreError) { throw unused }
    func increment(_: String, by: Int64, ttl: Duration?) throws(StoreError) -> Int64 { throw unused }
    func ttl(_: String) throws(StoreError) -> Expiry? { throw unused }
    func setTTL(_: String, _: Duration?, _: StoreClient.Condition) throws(StoreError) -> Expiry? { throw unused }
    func batch(_: [BatchOperation]) throws(StoreError) -> [BatchResult] { throw unused }
    func sendSessionSteps(_: [SessionStep], ttl: Duration, within: Duration) throws(StoreError) -> [SessionStep.Result]
    {
        throw unused
    }
    func page(of: ListingRequest, after: String) throws(StoreError) -> ListingPage { throw unused }
    func countOrDelete(_ keys: KeySelection, deletes: Bool, total: inout Int) throws(StoreError) { throw unused }
    func watch(_: WatchTarget, after: String?, _: RetryBudget) throws(StoreError) -> any WatchSource { throw unused }

    func transaction(
        if: [KVClient.Comparison], then: [BatchOperation], else: [BatchOperation]
    ) throws(StoreError) -> TransactionResult { throw unused }
}
