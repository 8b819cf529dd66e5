import KVProtocols

/// Accounts for the disk's free space: what the file system reported, what the backend can reuse, and what the writes
/// since then have taken. `stagedBytes` is the total size of the entries staged since the storage was opened.
struct SpaceAccount {
    private let settings: NodeStorage.Settings
    private let ballast: Ballast
    private let journal: JournalThread
    private let view: StorageView
    /// The free bytes inside the backend's files, as of the last `update`.
    private var reusableBytes = 0
    private var moveSpace = MoveSpace()
    /// The number of unflushed bytes that were accepted before the disk became full.
    private var unflushedBytesBeforeFull = 0

    init(settings: NodeStorage.Settings, ballast: Ballast, journal: JournalThread, view: StorageView) {
        self.settings = settings
        self.ballast = ballast
        self.journal = journal
        self.view = view
    }

    private var isDurable: Bool { view.backend.capabilities.durable }

    private var diskReserve: UInt64 {
        Reserves.diskReserveBytes(
            configured: settings.reserveBytes, volumeBytes: ballast.lastMeasurement?.volumeBytes ?? 0)
    }

    /// The disk's free and reserved space; `nil` if the disk does not report its size.
    func freeSpace(stagedBytes: Int) -> FreeSpace? {
        guard let space = ballast.lastMeasurement else { return nil }
        let journalMetrics = journal.metrics
        return FreeSpace(
            free: space.freeBytes, reusable: reusableBytes, diskReserve: Int(clamping: diskReserve),
            unflushed: view.unflushedJournalBytes, unjournaled: stagedBytes - journalMetrics.durableEntryBytes,
            journalAllocated: journalMetrics.preallocatedBytes,
            journalReserveLeft: journalMetrics.remainingReserveBytes,
            journalReserveCapacity: journalMetrics.reserveCapacityBytes,
            acceptedWhileFull: view.unflushedJournalBytes - unflushedBytesBeforeFull, ballast: space.ballastBytes,
            ballastFileSize: ballast.fileBytes, usedBallast: ballast.usedBytes, isBallastShort: ballast.isShort)
    }

    mutating func tick(isDiskWritable: Bool) {
        unflushedBytesBeforeFull =
            isDiskWritable ? view.unflushedJournalBytes : min(unflushedBytesBeforeFull, view.unflushedJournalBytes)
    }

    // MARK: Moves

    /// The space to report for new replicas; see `Heartbeat.bytesForMoves`.
    func bytesForMoves(stagedBytes: Int) -> UInt64? {
        freeSpace(stagedBytes: stagedBytes).flatMap(availableForMoves).map {
            UInt64(moveSpace.reportedBytes(available: $0))
        }
    }

    /// Whether `size` bytes of records for a new replica fit.
    mutating func admitsMove(of size: Int, stagedBytes: Int) -> Bool {
        guard let space = freeSpace(stagedBytes: stagedBytes), let bytes = availableForMoves(in: space) else {
            return true
        }
        return moveSpace.admits(size, available: bytes, in: space, stagedBytes: stagedBytes)
    }

    private func availableForMoves(in space: FreeSpace) -> Int? {
        guard isDurable, let volume = ballast.lastMeasurement?.volumeBytes else { return nil }
        return MoveSpace.availableBytes(in: space, segmentBytes: settings.segmentBytes, volumeBytes: volume)
    }

    // MARK: Measurements

    mutating func recordStatisticsRequest(stagedBytes: Int) {
        moveSpace.recordStatisticsRequest(stagedBytes: stagedBytes)
    }

    /// Checks whether free space has dropped below the disk reserve. Call this after a flush, which measures the free
    /// space, because a burst of writes can use up the reserve between two calls of `update`.
    func checkForLowDisk(reasons: inout DegradationReasons) {
        guard isDurable, !reasons.isDiskLow(isBallastShort: ballast.isShort), let space = ballast.lastMeasurement else {
            return
        }
        let bytes = UInt64(space.freeBytes) + UInt64(reusableBytes)
        if bytes < diskReserve { reasons.updateFreeSpace(bytes, reserve: diskReserve) }
    }

    /// Updates the low-space state and the journal's spare files from the backend's statistics.
    ///
    /// Reusable space inside the backend's files counts as free, because writes that fit into it need no new disk
    /// space, and deletes free only this kind of space.
    mutating func update(_ metrics: BackendStatistics, reasons: inout DegradationReasons) {
        reusableBytes = Int(clamping: metrics.bytesReusable)
        let bytes = metrics.bytesFree + metrics.bytesReusable
        let reserve = diskReserve
        guard isDurable else { return }
        reasons.hasFewInodes = ballast.lastMeasurement?.isShortOfInodes == true
        let journalMetrics: JournalThread.Metrics = journal.metrics
        if journalMetrics.missingSpareBytes > 0,
            metrics.bytesFree >= reserve + reserve / 4 + UInt64(clamping: 2 * journalMetrics.missingSpareBytes)
        {
            journal.changeSpares(.add)
        }
        guard reserve > 0 else { return }
        let stored = metrics.bytesOnDisk - min(metrics.bytesReusable, metrics.bytesOnDisk)
        reasons.updateFreeSpace(bytes, reserve: reserve, storedBytes: stored)
        // Delete the journal's spare files only if deleting keys has not freed enough space, and the spare files' space
        // would restore the disk reserve. In all other cases the journal keeps them, because it could not allocate them
        // again on a full disk.
        if reasons.isLowAfterDeletes, bytes + journalMetrics.spareBytes >= reserve { journal.changeSpares(.remove) }
    }
}
