import Glibc
import KVMemoryBackend
import KVClient
import KVProtocols
import KVStore
import KVSystem
import KVTestSupport
import Logging
import Synchronization
import Testing

@testable import KVStoreTesting

/// One node's directory and ports, for tests that run the node themselves.
final class Site: Sendable {
    static let partitions = 4
    let directory: TestDirectory
    let log = LogRecorder()
    private let ports: [ReservedPort]

    init() throws {
        directory = try TestDirectory()
        ports = try (0..<3).map { _ in try ReservedPort() }
    }

    var path: String { directory.path + "/data" }

    func member(_ name: String = "node1") -> StoreNode.Member {
        StoreNode.Member(name, port: ports[0].number, peerPort: ports[1].number, controlPort: ports[2].number)
    }

    func node(
        _ name: String = "node1", backend: StoreNode.Backend? = nil, members: [StoreNode.Member]? = nil,
        settings: [String: OptionValue] = [:]
    ) throws -> StoreNode {
        let defaults: [String: OptionValue] = [
            "cluster.heartbeat_ms": 100, "cluster.partitions": .integer(Int64(Self.partitions)),
        ]
        let description = NodeDescription(
            name: name, backend: backend ?? .lmdb(path), policy: .standard, members: members ?? [member(name)],
            settings: settings.merging(defaults) { given, _ in given })
        return try StoreNode(
            description, hasNoEarlierCluster: true,
            logger: Logger(label: "test") { _ in LogRecorder.Handler(recorder: log) })
    }
}

final class LogRecorder: Sendable {
    struct Handler: LogHandler {
        let recorder: LogRecorder
        var metadata: Logger.Metadata = [:]
        var logLevel = Logger.Level.notice

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            recorder.recorded.withLock { $0.append("\(metadata["kv.node"] ?? ""): \(event.message)") }
        }
    }

    private let recorded = Mutex<[String]>([])

    var lines: [String] { recorded.withLock { $0 } }
}

/// A backend in memory that claims to be durable, and whose calls can fail or block.
final class FaultyBackend: StorageBackend {
    final class Faults: Sendable {
        let writeError = Mutex<StorageError?>(nil)
        let openError = Mutex<StorageError?>(nil)
        let blocksReads = Atomic(false)
        let blockedReads = Atomic(0)
        let opened = Atomic(0)
        let closed = Atomic(0)
        let readPartitions = Mutex<Set<PartitionID>>([])

        /// Makes the next read of an absent key block. A node serves such reads from memory until it has flushed the
        /// creation of their partition, so this first waits until reads of every partition reach the backend.
        func blockReads(of store: StoreClient) async throws {
            readPartitions.withLock { $0 = [] }
            var probes = 0
            try await eventually("reads reach the backend") {
                probes += 1
                _ = try await store.get("probe-\(probes)")
                return readPartitions.withLock { $0.count } == Site.partitions
            }
            blocksReads.store(true, ordering: .relaxed)
        }

        func factory(durable: Bool = true) -> BackendFactory {
            BackendFactory(type: "faulty", summary: "for tests") { context throws(StorageError) in
                if let error = self.openError.withLock({ $0 }) { throw error }
                return FaultyBackend(partitions: context.partitions, durable: durable, faults: self)
            }
        }
    }

    let capabilities: BackendCapabilities
    private let base: MemoryBackend
    private let faults: Faults
    private let isClosed = Atomic(false)

    init(partitions: Int, durable: Bool, faults: Faults) {
        base = MemoryBackend(partitionCount: partitions)
        self.faults = faults
        capabilities = BackendCapabilities(atomicBatches: true, durable: durable, orderedScan: true)
        faults.opened.add(1, ordering: .relaxed)
    }

    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        faults.readPartitions.withLock { _ = $0.insert(partition) }
        if faults.blocksReads.load(ordering: .relaxed) { faults.blockedReads.add(1, ordering: .relaxed) }
        while faults.blocksReads.load(ordering: .relaxed) { usleep(1_000) }
        return try base.read(partition, key)
    }

    func apply(_ batch: [StorageOperation]) throws(StorageError) {
        if let error = faults.writeError.withLock({ $0 }) { throw error }
        try base.apply(batch)
    }

    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try base.scan(request) }
    func statistics() throws(StorageError) -> BackendStatistics { try base.statistics() }
    func destroy() throws(StorageError) { try base.destroy() }

    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try base.metadata(scope, name)
    }

    func close() throws(StorageError) {
        if !isClosed.exchange(true, ordering: .relaxed) { faults.closed.add(1, ordering: .relaxed) }
        try base.close()
    }
}

func storeError(
    sourceLocation: SourceLocation = #_sourceLocation, _ body: () async throws -> Void
) async throws -> StoreError {
    try await #require(throws: StoreError.self, sourceLocation: sourceLocation) { try await body() }
}
