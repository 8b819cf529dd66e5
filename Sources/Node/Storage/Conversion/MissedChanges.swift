import KVProtocols

/// The keys and partitions that changed in the source of a `LiveCopy` while its target was closed. Their records are
/// read from the source when the target is open again, so that no value is held in memory.
struct MissedChanges {
    private struct Change: Hashable {
        let partition: PartitionID
        let key: Key
    }

    /// The limit for `estimatedBytes`, the estimated memory use. At the limit, further writes to the source must wait
    /// for the `LiveCopy`.
    private static let limitBytes = 64 << 20

    private var wipes: Set<PartitionID> = []
    private var changes: Set<Change> = []
    private var estimatedBytes = 0

    var isFull: Bool { estimatedBytes >= Self.limitBytes }

    mutating func add(_ batch: [StorageOperation]) {
        for operation in batch {
            switch operation {
            case .put(let partition, let key, _), .purge(let partition, let key):
                if changes.insert(Change(partition: partition, key: key)).inserted {
                    estimatedBytes += key.bytes.count + 96
                }
            case .wipe(let partition): wipes.insert(partition)
            case .metadata: break
            }
        }
    }

    /// The changes to repeat in the target: the wipes, which must be applied before any later batch, and the keys to
    /// copy again, in descending order.
    var changesToRepeat: (wipes: [StorageOperation], keys: [(partition: PartitionID, key: Key)]) {
        let keys = changes.map { (partition: $0.partition, key: $0.key) }
        return (
            wipes.sorted { $0.rawValue < $1.rawValue }.map(StorageOperation.wipe),
            keys.sorted { ($0.partition.rawValue, $0.key) > ($1.partition.rawValue, $1.key) }
        )
    }
}
