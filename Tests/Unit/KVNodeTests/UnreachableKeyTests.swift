import KVMemoryBackend
import KVProtocols
import KVReplication
import KVTestSupport
import KVPeers
import Logging
import Synchronization
import Testing

@testable import KVNode
@testable import KVStorage

/// Behaves like a tree with a wrong separator key: scans find the records, lookups do not.
private final class MisdirectingBackend: StorageBackend {
    let inner: any StorageBackend

    init(_ inner: any StorageBackend) { self.inner = inner }

    var capabilities: BackendCapabilities { inner.capabilities }
    func read(_ partition: PartitionID, _ key: Key) -> Record? { nil }
    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try inner.scan(request) }
    func apply(_ batch: [StorageOperation]) throws(StorageError) { try inner.apply(batch) }
    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try inner.metadata(scope, name)
    }
    func statistics() throws(StorageError) -> BackendStatistics { try inner.statistics() }
    func close() throws(StorageError) { try inner.close() }
    func destroy() throws(StorageError) { try inner.destroy() }
}

private struct NoLinks: PeerLinks {
    func send(_ messages: [PeerMessage], to node: NodeID) {}
}

@Test(arguments: [false, true]) func keyThatOnlyAScanFindsQuarantinesItsReplica(isPurged: Bool) async throws {
    let (directory, partition, key) = (try TestDirectory(), PartitionID(0), try Key("hidden"))
    let backend = MisdirectingBackend(
        try MemoryBackend.factory.open(
            BackendContext(path: directory.path, partitions: 1, options: ["allow_volatile": .boolean(true)])))
    let mailbox = Mailbox()
    let storage = try NodeStorage(
        directory: DataDirectory(path: directory.path, backendType: "memory"), backend: backend, partitions: 1,
        settings: NodeStorage.Settings(seed: 1, segmentBytes: 1 << 20), notify: { _ = mailbox.put(.storage($0)) })
    let core = NodeCore(
        settings: NodeSettings(
            name: "a", clusterName: "test", policy: .standard, partitions: 1, address: "", peerAddress: "", zone: "",
            backend: "memory", version: "test"),
        storage: storage,
        stored: .init(identity: NodeIdentity(cluster: 7, node: NodeID(1), name: "a", incarnation: 1, boot: 1)),
        links: NoLinks(), logger: Logger(label: "a") { _ in SwiftLogNoOpLogHandler() })
    core.replicas.step(partition, .membership(Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])))
    let version = Version(ballot: Ballot(counter: 1, node: NodeID(2)), sequence: 1)
    storage.put(partition, key, Record(key: key, version: version, value: nil), replacing: nil)
    try await eventually("the record is flushed") {
        mailbox.take(core.turn)
        return storage.flushedPosition == storage.appendedPosition
    }
    var scrubber = Scrubber(
        backend, partitions: 1, firstPartition: 0, seed: 1,
        limits: .init(bytesPerSecond: 1 << 20, passIntervalMilliseconds: 0),
        isFlushing: { false }, report: { _ = mailbox.put(.storage($0)) })
    #expect(scrubber.step(now: 0) == .worked)
    if isPurged { storage.purge(partition, key, replacing: version) }
    mailbox.take(core.turn)
    #expect(core.integrityChecker.quarantined == (isPurged ? [] : [partition]))
    try storage.stop()
}
