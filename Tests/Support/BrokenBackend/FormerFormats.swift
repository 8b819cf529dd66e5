public import KVProtocols
import Synchronization

/// `sqlite` as it runs on the directories of older releases, for the conformance suite and its worker.
public enum FormerFormats {
    /// `sqlite-format-1` keeps the first format. `sqlite-migrating` starts with it and migrates between two batches, so
    /// that the suite's power cuts, kills and failed system calls also hit the migration.
    public static func factories(of registry: [BackendFactory]) -> [BackendFactory] {
        guard let sqlite = registry.first(where: { $0.type == "sqlite" }) else { return [] }
        return [("sqlite-format-1", false), ("sqlite-migrating", true)].map { type, migrates in
            BackendFactory(type: type, summary: sqlite.summary, options: sqlite.options) {
                context throws(StorageError) in
                var context = context
                context.level = ClusterLevel.sqliteRowids - 1
                let backend = try sqlite.open(context)
                guard migrates else { return backend }
                guard let upgradable = backend as? any UpgradableBackend else {
                    throw StorageError(.unsupported, "sqlite is not an UpgradableBackend")
                }
                return MigratingBackend(upgradable)
            }
        }
    }
}

private final class MigratingBackend: StorageBackend {
    private let backend: any UpgradableBackend
    private let batches = Atomic(0)

    init(_ backend: any UpgradableBackend) { self.backend = backend }

    func apply(_ batch: [StorageOperation]) throws(StorageError) {
        if batches.add(1, ordering: .relaxed).oldValue >= 2 { try backend.permitFormats(of: ClusterLevel.newest) }
        try backend.apply(batch)
    }

    var capabilities: BackendCapabilities { backend.capabilities }

    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? { try backend.read(partition, key) }

    func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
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
