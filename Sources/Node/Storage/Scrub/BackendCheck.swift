import KVProtocols

/// A startup check that the backend still returns every record that was stored in it.
///
/// Backends with their own page format rarely checksum their pages. A flipped bit in a page can hide a record, or
/// expose an older record in its place, and no record checksum detects that. The partitions' digests (checksums over
/// all keys and versions) do detect it, because they are written in the same batches as the records.
struct BackendCheck {
    /// The maximum number of records to check at startup, because reading more would delay startup by seconds. A larger
    /// backend is checked only by the scrub, which reads all records in the background.
    static let maximumRecords: UInt64 = 1 << 20

    private let backend: any StorageBackend
    private let seed: UInt64
    /// The number of records; `nil` if the backend only estimates it.
    private let exactRecordCount: UInt64?

    /// Creates the check, if the backend supports it.
    /// - Parameter seed: the hash key with which the stored digests were computed.
    /// - Returns: `nil` for a backend without atomic batches, which stores each record separately and may legitimately
    ///   differ from the digest after a crash. Also `nil` for a backend that lists or counts its records slowly, or has
    ///   too many records.
    init?(_ backend: any StorageBackend, seed: UInt64) throws(StorageError) {
        let capabilities = backend.capabilities
        guard capabilities.atomicBatches, capabilities.durable, capabilities.orderedScan else { return nil }
        let statistics = try backend.statistics()
        guard statistics.keys <= BackendCheck.maximumRecords else { return nil }
        exactRecordCount = statistics.isKeyCountExact ? statistics.keys : nil
        self.backend = backend
        self.seed = seed
    }

    /// Returns the partitions whose records do not match their digests. O(keys).
    /// - Parameter digests: the digest of each partition; `nil` for a partition that has no digest to compare with.
    /// - Throws: `.damaged` if the backend has records that it does not list, or lists records out of order. Such a
    ///   backend cannot find all its records, and may misplace new ones too.
    func findMismatchedPartitions(_ digests: [PartitionDigest?]) throws(StorageError) -> Set<Int> {
        var mismatched: Set<Int> = []
        var listedCount: UInt64 = 0
        var isComplete = true
        // An estimated record count can be far too low, so stop after `maximumRecords`. The scrub checks the remaining
        // partitions.
        for (partition, digest) in digests.enumerated()
        where exactRecordCount != nil || listedCount <= BackendCheck.maximumRecords {
            var isReadable = true
            let found = try computeDigest(PartitionID(UInt16(partition)), &listedCount, &isReadable)
            // Tolerate an unreadable partition, because this node may have the last copy of the records that are still
            // readable. Later reads of the unreadable part report their own errors.
            guard isReadable else {
                isComplete = false
                continue
            }
            if let found, digest == nil || digest == found { continue }
            mismatched.insert(partition)
        }
        if let exactRecordCount, isComplete, listedCount != exactRecordCount { throw BackendCheck.corruptionError }
        return mismatched
    }

    /// Scans a partition, and returns the digest of its records; `nil` if any record lacks a version. Adds the number
    /// of records to `listedCount`. If the scan reports corruption, clears `isReadable` and returns `nil`.
    private func computeDigest(
        _ partition: PartitionID, _ listedCount: inout UInt64, _ isReadable: inout Bool
    ) throws(StorageError) -> PartitionDigest? {
        var digest: PartitionDigest? = PartitionDigest()
        var request = ScanRequest(partition: partition, limit: BackendRequestLimits.scanRecords, values: false)
        while true {
            let page: ScanPage
            do throws(StorageError) {
                page = try backend.scan(request)
            } catch  where error.code == .damaged {
                isReadable = false
                return nil
            }
            listedCount += UInt64(page.entries.count)
            for entry in page.entries {
                if let last = request.after, entry.key <= last { throw BackendCheck.corruptionError }
                request.after = entry.key
                guard let version = entry.record?.version else {
                    digest = nil
                    continue
                }
                digest?.update(entry.key, from: nil, to: version, seed: seed)
            }
            if page.isLast { return digest }
        }
    }

    private static let corruptionError = StorageError(
        .damaged,
        """
        the backend cannot find some of its own records because its files were modified; restore the data \
        directory, or \(StorageError.rebuildAdvice)
        """)
}
