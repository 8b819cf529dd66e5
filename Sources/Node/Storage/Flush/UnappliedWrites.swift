import KVProtocols

/// Tracks the values that large transaction records contain, but that have not yet been written to the journal under
/// their own keys.
///
/// A node with a full disk reserves space for these values, so that it finishes the transactions that it has begun
/// before it begins others. The values are tracked only in memory: a restarted node counts only the transaction records
/// that it saves after the restart.
package struct UnappliedWrites {
    /// The minimum size of a tracked transaction record. Ignoring smaller records keeps this work off the common path.
    private let minimumBytes: Int

    private struct PendingValues {
        let leader: NodeID
        var lengthsByVersion: [Version: Int]
        var bytes: Int
    }

    private var pendingByPartition: [PartitionID: PendingValues] = [:]

    init(minimumBytes: Int = Reserves.defaultUnitBytes) { self.minimumBytes = minimumBytes }

    package func contains(_ version: Version, in partition: PartitionID) -> Bool {
        pendingByPartition[partition]?.lengthsByVersion[version] != nil
    }

    /// The total size of the values in the partitions that `isIncluded` selects. The closure receives each partition
    /// and the leader that wrote its transaction record.
    package func bytes(where isIncluded: (PartitionID, NodeID) -> Bool) -> Int {
        pendingByPartition.reduce(0) { $0 + (isIncluded($1.key, $1.value.leader) ? $1.value.bytes : 0) }
    }

    /// Tracks the values of a transaction record that has just been saved.
    /// - Parameters:
    ///   - length: the size of the transaction record in the journal.
    ///   - highestVersion: the highest version that the partition has stored.
    mutating func track(_ register: Register, length: Int, in partition: PartitionID, highestVersion: Version) {
        guard length >= minimumBytes else { return forget(partition) }
        var pending: PendingValues = PendingValues(
            leader: register.version.ballot.node, lengthsByVersion: [:], bytes: 0)
        for write in register.entries.lazy.flatMap(\.writes) {
            // The transaction record lists a transaction until all its writes are committed, so some of those writes
            // may be stored already.
            let version: Version = write.record.version
            guard let value = write.record.value, version > highestVersion || contains(version, in: partition) else {
                continue
            }
            pending.lengthsByVersion[version] = value.count
            pending.bytes += value.count
        }
        pendingByPartition[partition] = pending
    }

    mutating func markStored(_ version: Version, in partition: PartitionID) {
        guard !pendingByPartition.isEmpty,
            let length = pendingByPartition[partition]?.lengthsByVersion.removeValue(forKey: version)
        else {
            return
        }
        pendingByPartition[partition]?.bytes -= length
    }

    mutating func forget(_ partition: PartitionID) {
        if !pendingByPartition.isEmpty { pendingByPartition[partition] = nil }
    }
}
