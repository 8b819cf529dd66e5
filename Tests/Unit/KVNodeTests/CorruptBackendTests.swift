import KVController
import KVProtocols
import KVReplication
import KVTestSupport
import Synchronization
import Testing

@testable import KVNode

/// A node whose backend finds corruption during a write.
@Suite(.serialized, .timeLimit(.minutes(2))) struct CorruptBackendTests {
    /// Rejects every batch once it is corrupt. Its existing data stays readable.
    private final class CorruptibleBackend: StorageBackend {
        private let wrapped: any StorageBackend
        let isCorrupt = Atomic<Bool>(false)

        init(_ wrapped: any StorageBackend) { self.wrapped = wrapped }

        var capabilities: BackendCapabilities { wrapped.capabilities }

        func apply(_ batch: [StorageOperation]) throws(StorageError) {
            guard !isCorrupt.load(ordering: .relaxed) else { throw StorageError(.damaged, "a bad block") }
            try wrapped.apply(batch)
        }

        func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
            try wrapped.read(partition, key)
        }
        func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
            try wrapped.version(partition, key)
        }
        func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try wrapped.scan(request) }
        func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
            try wrapped.metadata(scope, name)
        }
        func statistics() throws(StorageError) -> BackendStatistics { try wrapped.statistics() }
        func close() throws(StorageError) { try wrapped.close() }
        func destroy() throws(StorageError) { try wrapped.destroy() }
    }

    private func put(_ name: String, at node: Node) async throws -> Outcome {
        await node.execute(.put(try Key(name), value: [1], expiresAt: 0, .none), timeoutMilliseconds: 5_000).outcome
    }

    private func isWritten(_ name: String, at node: Node) async throws -> Bool {
        if case .written = try await put(name, at: node) { true } else { false }
    }

    /// Starts `count` nodes, writes keys, and corrupts the first node's backend.
    private func startCorruptedCluster(_ count: Int) async throws -> (TestCluster, [TestCluster.Member]) {
        let cluster = try TestCluster(nodes: count, failAfter: 60_000, replaceAfter: 60_000)
        let wrapped = Mutex<CorruptibleBackend?>(nil)
        var members = [
            try cluster.start(0) { backend in
                let made = CorruptibleBackend(backend)
                wrapped.withLock { $0 = made }
                return made
            }
        ]
        for index in 1..<count { members.append(try cluster.start(index)) }
        try await cluster.settle(members)
        for index in 0..<16 {
            try await eventually("key \(index) is written") { try await isWritten("key-\(index)", at: members[0].node) }
        }
        wrapped.withLock { $0?.isCorrupt.store(true, ordering: .relaxed) }
        try await eventually("the engine has met its damage") {
            _ = try await put("key-0", at: members[0].node)
            return await members[0].node.status().reasons.contains { $0.contains("a bad block") }
        }
        return (cluster, members)
    }

    /// The clean shutdown reports that the backend lacks some writes.
    private func end(_ cluster: TestCluster, _ members: [TestCluster.Member]) async throws {
        members[0].task.cancel()
        let error = await #expect(throws: StorageError.self) { try await members[0].task.value }
        #expect(error?.code == .damaged)
        try await cluster.end(Array(members.dropFirst()))
    }

    @Test func otherNodesTakeOverLeadershipAndWritesFromACorruptNode() async throws {
        let (cluster, members) = try await startCorruptedCluster(3)
        try await eventually("others lead") { await members[0].node.status().leading == 0 }
        for index in 0..<16 { #expect(try await isWritten("key-\(index)", at: members[0].node)) }
        try await end(cluster, members)
    }

    @Test func aCorruptSingleNodeServesReadsAndRejectsWrites() async throws {
        let (cluster, members) = try await startCorruptedCluster(1)
        for index in 1..<16 {
            let result = await members[0].node.execute(.get(try Key("key-\(index)")), timeoutMilliseconds: 5_000)
            guard case .value = result.outcome else {
                Issue.record("key-\(index): \(result.outcome)")
                continue
            }
        }
        #expect(try await put("new", at: members[0].node) == .rejected(.failed))
        try await end(cluster, members)
    }

    /// Otherwise the node would accept messages that a recovery has forbidden.
    @Test func aNodeThatCannotReadItsFenceDoesNotStart() async throws {
        let cluster = try TestCluster(nodes: 1)
        func start() throws {
            var unwritten: (any Error)?
            _ = try cluster.start(0) { backend in
                do {
                    try backend.apply([.metadata(.node, "fence", Array("soon".utf8))])
                } catch {
                    unwritten = error
                }
                return backend
            }
            Issue.record("it started; \(String(describing: unwritten))")
        }
        let error = #expect(throws: StorageError.self) { try start() }
        #expect(error?.code == .damaged && error?.message.contains("fence") == true)
        try await cluster.end([])
    }
}
