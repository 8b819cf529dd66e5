import KVProtocols

/// Checks the free disk space for copying the backend, so that the copy does not take the space that the node needs for
/// writes.
struct SpaceCheck {
    /// The number of inodes that must be free. One step of a copy creates at most this many files.
    private static let minFreeInodes: UInt64 = 6_000
    private static let samplePartitionCount = 16
    private static let sampleRecordsPerPartition = 64
    private static let maxSampleBytes: UInt64 = 16 << 20

    private let directory: DataDirectory
    private let reserveBytes: UInt64

    /// Creates a check that keeps the disk reserve free, except during a compaction.
    ///
    /// A compaction may use the disk reserve, because it can be the only way for the node to accept writes again: if a
    /// backend neither shrinks nor reports its reusable space, deletes free no space until it is compacted. Even then,
    /// `requireFreeSpace` leaves a margin, so that other writes need not use the space that is preallocated for a full
    /// disk (the ballast file and the journal's reserve).
    /// - Parameter reserveBytes: the setting `limits.disk_reserve_bytes`.
    init(directory: DataDirectory, reserveBytes: Int, isCompaction: Bool) throws(StorageError) {
        let volume = try directory.disk.space(in: directory.path).totalBytes
        self.directory = directory
        self.reserveBytes = isCompaction ? 0 : Reserves.diskReserveBytes(configured: reserveBytes, volumeBytes: volume)
    }

    /// Estimates the minimum size of a copy: the size of the keys and values, extrapolated from a sample, or the used
    /// part of the backend's files if that is smaller. The estimate is low on purpose: a high one would make the space
    /// check reject the compaction of a fragmented store, which needs it most.
    static func estimateCopyBytes(_ backend: any StorageBackend, partitions: Int) throws(StorageError) -> UInt64 {
        let statistics = try backend.statistics()
        var (records, bytes): (UInt64, UInt64) = (0, 0)
        for index in stride(from: 0, to: partitions, by: max(1, partitions / samplePartitionCount)) {
            let request = ScanRequest(
                partition: PartitionID(UInt16(index)), limit: sampleRecordsPerPartition, values: false)
            for key in try backend.scan(request).entries.map(\.key) where bytes < maxSampleBytes {
                // Batches are applied concurrently, so a listed key may be gone.
                guard let record = try backend.read(request.partition, key) else { continue }
                records += 1
                bytes += UInt64(RecordHeader.length + key.bytes.count + (record.value?.count ?? 0))
            }
        }
        let live = statistics.bytesOnDisk - min(statistics.bytesOnDisk, statistics.bytesReusable)
        let sampled = (bytes / max(1, records)).multipliedReportingOverflow(by: statistics.keys)
        return sampled.overflow ? live : min(live, sampled.partialValue)
    }

    /// Checks the free disk space.
    /// - Throws: `.full` unless `bytes` more bytes can be written with a margin above the reserve.
    func requireFreeSpace(_ bytes: UInt64) throws(StorageError) {
        let space = try directory.disk.space(in: directory.path)
        let needed = min(bytes, 1 << 62) + reserveBytes + min(64 << 20, space.totalBytes / 16)
        guard space.freeBytes >= needed else {
            throw StorageError(
                .full,
                "the copy needs at least \(((needed - space.freeBytes) >> 20) + 1) MiB more free disk space; free some",
                path: directory.path)
        }
        guard space.freeInodes >= Self.minFreeInodes else {
            throw StorageError(.full, "the disk has too few free inodes for the copy; free some", path: directory.path)
        }
    }
}
