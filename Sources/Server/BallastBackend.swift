import KVProtocols
import KVStorage

/// Wraps the controller's backend so that its writes succeed on a full disk. These writes are small and replace
/// existing data, so they may use half of the reserved disk space, the `Ballast`. The other half is kept so that the
/// process can restart on a full disk. Nodes do not use this wrapper, because their storage layer manages the reserved
/// space.
final class BallastBackend: StorageBackend {
    private let backend: any StorageBackend
    private let ballast: Ballast

    init(_ backend: any StorageBackend, _ ballast: Ballast) {
        self.backend = backend
        self.ballast = ballast
    }

    var capabilities: BackendCapabilities { backend.capabilities }

    func apply(_ batch: [StorageOperation]) throws(StorageError) {
        try ballast.retryingOnFullDisk(keepingHalf: true) { () throws(StorageError) in try backend.apply(batch) }
        ballast.fill()
    }

    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? { try backend.read(partition, key) }

    func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> KVProtocols.Version? {
        try backend.version(partition, key)
    }

    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try backend.scan(request) }

    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try backend.metadata(scope, name)
    }

    func statistics() throws(StorageError) -> BackendStatistics { try backend.statistics() }

    func close() throws(StorageError) { try backend.close() }

    func destroy() throws(StorageError) { try backend.destroy() }
}
