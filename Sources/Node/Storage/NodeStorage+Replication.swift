public import KVProtocols

/// Functions that only the replication of partitions uses.
extension NodeStorage {
    /// The seed of the hash function for partition digests.
    public var digestSeed: UInt64 { view.digestSeed }

    /// Returns the sum in one bucket of the partition's digest. O(1).
    public func sum(ofBucket bucket: Int, in partition: PartitionID) -> UInt64 {
        view.digests[Int(partition.rawValue)].buckets[bucket]
    }

    /// Returns the highest version ever stored in the partition, even if its record has since been removed. O(1).
    public func highestVersion(of partition: PartitionID) -> Version { view.highestVersions[Int(partition.rawValue)] }

    /// The partition's transaction record as last saved; `nil` if it never had one. O(1).
    /// - Throws: `.damaged` if the record is corrupt, until a new record is saved.
    public func register(of partition: PartitionID) throws(StorageError) -> Register? {
        try view.register(of: partition)
    }

    /// Whether a page of a scan costs O(examined keys), not O(keys of the partition).
    public var scansInOrder: Bool { backend.capabilities.orderedScan }

    /// Returns the partition's keys in the overlay (the write buffer), unordered and without duplicates. The backend
    /// may lack the current state of these keys. Each key has the version that `read` returns, or `nil` if it has no
    /// record. After a restart, these are the keys that were replayed from the journal. O(the partition's keys in the
    /// overlay).
    public func overlayKeys(_ partition: PartitionID) -> [(key: Key, version: Version?)] {
        let index = Int(partition.rawValue)
        let active = view.active.partitions[index]
        let older = active.isWiped ? [] : view.flushing.partitions[index].entries.all
        return (active.entries.all + older.filter { active.entries[$0.key] == nil }).map { item in
            if case .record(let record) = item.entry { (item.key.key, record.version) } else { (item.key.key, nil) }
        }
    }
}
