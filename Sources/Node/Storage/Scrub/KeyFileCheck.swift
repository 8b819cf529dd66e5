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
    /// The keys whose files are proven not to be records.
    private(set) var disownedKeys: [Key] = []

    init?(_ view: StorageView) {
        guard let files = view.backend.keyFiles else { return nil }
        self.files = files
        self.view = view
    }

    mutating func recordReplacement(ofUnreadable key: Key, in partition: Int) {
        replacedSums[partition, default: 0] &+= sum(ofUnreadable: [key])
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
            files.disown(keys)
            disownedKeys += keys
            try view.recomputeDigest(of: id)
            return true
        }
        return false
    }

    private func sum(ofUnreadable keys: [Key]) -> UInt64 {
        keys.reduce(0) { $0 &+ PartitionDigest.hash($1, .zero, seed: view.digestSeed) }
    }
}
