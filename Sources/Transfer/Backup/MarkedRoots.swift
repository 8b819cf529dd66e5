import KVProtocols
import KVSnapshot

/// Finds the Redis databases that a download has caught in the middle of a restore or of a large command, and those
/// that can be restored only as a whole.
struct MarkedRoots {
    private var roots: [String: (partition: Int, value: [UInt8])] = [:]
    /// The databases with a record that is meaningless without their other records.
    var withDependentRecords: Set<String> = []

    /// The prefixes of the databases that a restore has paused, in order.
    var beingRestored: [String] {
        roots.filter { RedisRecord.restoreID(inRoot: $0.value.value) != nil }.keys.sorted()
    }

    /// A database in which a large command has applied only some of its writes.
    var withWriteSet: String? { roots.first { RedisRecord.hasWriteSet(root: $0.value.value) }?.key }

    mutating func add(_ records: [SnapshotRecord], of partition: Int) {
        for entry in records {
            guard let name = RedisRecordName(entry.key.bytes) else { continue }
            if RedisRecord(ImportEntry(entry))?.isDependent == true { withDependentRecords.insert(name.database) }
            guard name.section == .root else { continue }
            let value: [UInt8] = entry.record.value ?? []
            let isMarked: Bool = RedisRecord.restoreID(inRoot: value) != nil || RedisRecord.hasWriteSet(root: value)
            roots[name.database] = isMarked ? (partition, value) : nil
        }
    }

    mutating func discard(_ partition: Int) { roots = roots.filter { $0.value.partition != partition } }
}
