import KVProtocols

/// Tracks the values that are listed in large transaction records, but that have not been written to the journal as the
/// records of their keys yet.
///
/// A node with a full disk reserves space for these values, so that it finishes the transactions that it has begun
/// before it begins others. The list is not persistent: a restarted node counts only the transaction records that it
/// saves after the restart.
package struct UnappliedWrites {
    /// The minimum size of a tracked transaction record. Ignoring smaller records keeps this work off the common path.
    private let minimumBytes: Int

    private struct Listed {
        let leader: NodeID
        var lengths: [Version: Int]
        var bytes: Int
    }

    private var partitions: [PartitionID: Listed] = [:]

    init(minimumBytes: Int = Reserves.standardUnit) { self.minimumBytes = minimumBytes }

    package func contains(_ version: Version, in partition: PartitionID) -> Bool {
        partitions[partition]?.lengths[version] != nil
    }

    /// The total size of the values in the partitions that `isIncluded` selects. The closure receives each partition
    /// and the leader that wrote its transaction record.
    package func bytes(where isIncluded: (PartitionID, NodeID) -> Bool) -> Int {
        partitions.reduce(0) { $0 + (isIncluded($1.key, $1.value.leader) ? $1.value.bytes : 0) }
    }

    /// Tracks the values of a transaction record that has just been saved.
    /// - Parameters:
    ///   - length: the size of the transaction record in the journal.
    ///   - newest: the highest version that the partition has stored.
    mutating func noteSaved(_ register: Register, length: Int, in partition: PartitionID, newest: Version) {
        guard length >= minimumBytes else { return forget(partition) }
        var listed: Listed = Listed(leader: register.version.ballot.node, lengths: [:], bytes: 0)
        for write in register.entries.lazy.flatMap(\.writes) {
            // The transaction record lists a transaction until all its writes are committed, so some of those writes
            // may be stored already.
            let version: Version = write.record.version
            guard let value = write.record.value, version > newest || contains(version, in: partition) else { continue }
            listed.lengths[version] = value.count
            listed.bytes += value.count
        }
        partitions[partition] = listed
    }

    mutating func noteStored(_ version: Version, in partition: PartitionID) {
        guard !partitions.isEmpty, let length = partitions[partition]?.lengths.removeValue(forKey: version) else {
            return
        }
        partitions[partition]?.bytes -= length
    }

    mutating func forget(_ partition: PartitionID) {
        if !partitions.isEmpty { partitions[partition] = nil }
    }
}
