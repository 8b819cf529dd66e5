import KVProtocols

/// A startup check that tells a user's files from corrupt records, for a backend with `KeyFiles`.
///
/// If a partition's digest is complete without its unreadable files, none of them is a record. The proof is repeated at
/// each start, so there is no list of files that could become wrong.
struct KeyFileCheck {
    let files: any KeyFiles
    private let view: StorageView
    /// For each partition, what the journal's replay has subtracted from the expected digest for unreadable files that
    /// it replaced. A user's file was never part of the digest.
    private var replacedSums: [Int: UInt64] = [:]
    /// The keys whose files were disowned. The journal may have records for some.
    private(set) var disownedKeys: [Key] = []

    init?(_ view: StorageView) {
        guard let files = view.backend.keyFiles else { return nil }
        self.files = files
        self.view = view
    }

    /// Call before a replayed entry replaces the key at this version. An unreadable file is disowned without a proof,
    /// because the journal has the key's newer state, and the flush must not overwrite it.
    mutating func willReplace(_ key: Key, _ version: Version, in partition: PartitionID) throws(StorageError) {
        do throws(StorageError) {
            _ = try view.read(partition, key)
        } catch  where error.code == .damaged || error.code == .io {
            disown([key])
            replacedSums[Int(partition.rawValue), default: 0] &+= PartitionDigest.hash(
                key, version, seed: view.digestSeed)
        }
    }

    /// Like `willReplace`, for all keys of the partition.
    mutating func willWipe(_ partition: PartitionID) throws(StorageError) {
        disown(try view.scanDigest(of: partition, values: true).corruptKeys)
        forgetReplacements(in: Int(partition.rawValue))
    }

    /// Call when the expected digest becomes independent of the entries that were replayed so far.
    mutating func forgetReplacements(in partition: Int) { replacedSums[partition] = nil }

    /// Whether the partition has unreadable files, or differs from its digest. Opens each file.
    func findsDifference(in partition: Int) throws(StorageError) -> Bool {
        do throws(StorageError) {
            let found = try view.scanDigest(of: PartitionID(UInt16(partition)), values: false)
            return found.digest != view.digests[partition] || !found.corruptKeys.isEmpty
        } catch  where error.code == .io || error.code == .readOnly {
            // This node may have the last copy of the other records. Reads and the scrub report the error.
            return false
        }
    }

    /// Disowns the partition's unreadable files if the other records add up to `expectedSum`, and updates its digest.
    /// - Returns: whether they do.
    mutating func disownIfComplete(_ partition: Int, expectedSum: UInt64) throws(StorageError) -> Bool {
        let id = PartitionID(UInt16(partition))
        // A copy of a record under another name has a valid header, and only its checksum reveals it.
        for values in [false, true] {
            let (digest, keys) = try view.scanDigest(of: id, values: values)
            guard digest.bucketSum &- sum(ofUnreadable: keys) == expectedSum &+ replacedSums[partition, default: 0]
            else {
                continue
            }
            disown(keys)
            try view.recomputeDigest(of: id)
            return true
        }
        return false
    }

    private mutating func disown(_ keys: [Key]) {
        files.disown(keys)
        disownedKeys += keys
    }

    private func sum(ofUnreadable keys: [Key]) -> UInt64 {
        keys.reduce(0) { $0 &+ PartitionDigest.hash($1, .zero, seed: view.digestSeed) }
    }
}
