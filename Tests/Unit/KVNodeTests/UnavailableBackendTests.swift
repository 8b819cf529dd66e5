import KVProtocols
import KVReplication
import Synchronization
import Testing

@testable import KVNode
@testable import KVStorage

/// A backend whose server can go down.
private final class RemoteBackend: StorageBackend {
    let isDown = Atomic(false)
    private let backend: any StorageBackend

    init(_ backend: any StorageBackend) { self.backend = backend }

    private func connect() throws(StorageError) -> any StorageBackend {
        guard !isDown.load(ordering: .relaxed) else { throw .unavailable("connection refused") }
        return backend
    }

    var capabilities: BackendCapabilities { backend.capabilities }
    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try connect().read(partition, key)
    }
    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try connect().scan(request) }
    func apply(_ batch: [StorageOperation]) throws(StorageError) { try connect().apply(batch) }
    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try connect().metadata(scope, name)
    }
    func statistics() throws(StorageError) -> BackendStatistics { try connect().statistics() }
    func close() throws(StorageError) { try backend.close() }
    func destroy() throws(StorageError) { try backend.destroy() }
}

@Suite struct UnavailableBackendTests {
    @Test(arguments: 1...10 as ClosedRange<UInt64>)
    func `writes during outages keep the digest correct, and no replica is quarantined`(seed: UInt64) throws {
        var remote: RemoteBackend?
        let node = try SteppedCore(wrapping: { backend in
            remote = RemoteBackend(backend)
            return remote!
        })
        let (backend, partition) = (try #require(remote), SteppedCore.partition)
        var (random, lengths, wasUnsettled) = (SplitMix64(seed: seed), [String: Int](), false)
        func isQuarantined() -> Bool? { node.core.replicas[partition]?.machine.isQuarantined }
        for round in 0..<6 {
            backend.isDown.store(round % 2 == 1, ordering: .relaxed)
            for step in 1...12 {
                let (key, length) = ("key\(random.below(5 + 3 * round))", 12 * round + step)
                let put = KVReplication.Operation.put(key, bytes: length)
                #expect(node.outcome(of: random.below(2) == 0 ? put : .all(put))?.isApplied == true)
                lengths[key] = length
                if random.below(4) == 0 { node.flush() }
            }
            wasUnsettled = wasUnsettled || !node.storage.hasNoDeferredLookups(partition)
            backend.isDown.store(false, ordering: .relaxed)
            node.core.replicas.step(partition, .beginIntegrityCheck(isUrgent: true))
            node.core.replicas.step(partition, .continueIntegrityCheck)
            node.run(for: 5_000)
            node.flush()
            node.core.replicas.step(partition, .beginIntegrityCheck(isUrgent: true))
            node.run(for: 500)
            #expect(isQuarantined() == false)
            let digest = node.storage.digest(of: partition)
            // This also drops the cached versions, so that the next round has to read the backend.
            try node.storage.recomputeDigest(of: partition)
            #expect(node.storage.digest(of: partition) == digest)
        }
        #expect(wasUnsettled)
        for (key, length) in lengths { #expect(try backend.read(partition, Key(key))?.value?.count == length) }
    }
}
