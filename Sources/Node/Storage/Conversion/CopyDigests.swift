import KVProtocols

/// The digests of the records that `LiveCopy` has read back from its target backend (the copy) to verify it.
///
/// A corrupt source can omit records from its scans, and the copy would then match those incomplete scans. Only the
/// digests that the source stored with each flush show that records are missing.
struct CopyDigests {
    let seed: UInt64
    private var digests: [PartitionDigest]

    init(seed: UInt64, partitions: Int) {
        self.seed = seed
        digests = [PartitionDigest](repeating: PartitionDigest(), count: partitions)
    }

    mutating func add(_ key: Key, _ version: Version, to partition: PartitionID) {
        digests[Int(partition.rawValue)].update(key, from: nil, to: version, seed: seed)
    }

    /// Updates the digests for a batch. Must be called before `copy` applies the batch.
    /// - Parameter isInDigests: returns whether a key has been read back, and is therefore part of the digests. Other
    ///   keys are added when they are read back.
    mutating func update(
        _ batch: [StorageOperation], in copy: any StorageBackend, isInDigests: (Key, PartitionID) -> Bool
    ) throws(StorageError) {
        var written: [PartitionID: [Key: Version?]] = [:]
        var wiped: Set<PartitionID> = []
        func change(_ partition: PartitionID, _ key: Key, to new: Version?) throws(StorageError) {
            guard isInDigests(key, partition) else { return }
            var old: Version?
            if let earlier = written[partition, default: [:]].updateValue(new, forKey: key) {
                old = earlier
            } else if !wiped.contains(partition) {
                old = try copy.version(partition, key)
            }
            digests[Int(partition.rawValue)].update(key, from: old, to: new, seed: seed)
        }
        for operation in batch {
            switch operation {
            case .put(let partition, let key, let record): try change(partition, key, to: record.version)
            case .purge(let partition, let key): try change(partition, key, to: nil)
            case .wipe(let partition):
                (written[partition], digests[Int(partition.rawValue)]) = (nil, PartitionDigest())
                wiped.insert(partition)
            case .metadata: break
            }
        }
    }

    /// Checks the digests against those stored in `source`. Must be called between two flushes, when the stored digests
    /// match the records.
    /// - Throws: `.damaged` if a partition differs.
    func requireMatch(withDigestsIn source: any StorageBackend) throws(StorageError) {
        for (number, found) in digests.enumerated() {
            let partition = PartitionID(UInt16(number))
            // Skip a partition whose stored digest is absent or empty, because it should have no records to lose.
            guard let bytes = try source.metadata(.partition(partition), StorageCheckpoint.digestName) else { continue }
            let stored = bytes.withUnsafeBytes { DigestCodec.decode($0) } ?? nil
            guard stored != found, stored != PartitionDigest() else { continue }
            throw StorageError(
                .damaged,
                """
                the records of partition \(partition) do not match their digest, so a copy could lose some that are \
                still recoverable; wait until `kv status` no longer reports corruption, then try again
                """)
        }
    }
}
