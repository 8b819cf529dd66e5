public import KVProtocols

/// The storage's size, and the limits that bound it.
///
/// The *overlay* is the in-memory write buffer. The *ballast* is disk space that is preallocated for use on a full
/// disk.
extension NodeStorage {
    /// The estimated memory use of all changes that have not been flushed to the backend.
    public var overlayBytes: Int { view.overlayBytes }

    package var overlayLimitBytes: Int { settings.overlayLimitBytes }

    /// Whether clients' writes should wait, because the overlay is at its limit, or frequent rewrites of one key have
    /// made the unflushed part of the journal grow far beyond that limit.
    public var isOverLimit: Bool {
        isOver(settings.overlayLimitBytes)
    }

    /// Whether records from peers should wait, too. Like `isOverLimit`, but at twice the limit.
    public var isFarOverLimit: Bool { isOver(2 * settings.overlayLimitBytes) }

    /// Whether the backend currently accepts no writes and the overlay is full. Leadership should then move to other
    /// nodes.
    public var isStuck: Bool { degradations.isBackendBlocked && isOverLimit }

    /// Whether a flush found corruption in the backend. Intact records can be read, but no writes may be accepted: the
    /// remedy is to start with an empty data directory, and entries that are only in the journal would be lost with the
    /// old directory.
    public var isCorrupt: Bool { degradations.flushFailure == .damaged }

    /// Whether clients' values should wait for a flush, because the disk may not have space for more unflushed writes.
    package var isAheadOfFreeSpace: Bool { isAhead(times: 1) }

    /// Whether peers' values should wait for a flush. Like `isAheadOfFreeSpace`, but at twice the limit.
    package var isFarAheadOfFreeSpace: Bool { isAhead(times: 2) }

    private func isAhead(times factor: Int) -> Bool {
        view.journalBytes / factor > directory.ballast.maximumUnflushedBytes
            || usesFilePerRecord && view.overlayEntries / factor > directory.ballast.maximumUnflushedFiles
    }

    /// The size of one ballast file, which is also the unit of the other space reserves; see `Reserves.standardUnit`.
    package var reserveUnit: Int { directory.ballast.pieceBytes }

    /// The state of the disk. Reading it takes no lock.
    package var diskCondition: SpacePolicy.Disk {
        if isCorrupt { return .corrupt }
        guard let code = degradation?.code, code == .full || code == .readOnly else { return .writable }
        return isDiskLow ? .low : .blocked
    }

    /// Returns the policy that decides whether to accept a write of this size. Takes locks only for a write that may be
    /// too large for the ballast.
    package func spacePolicy(for bytes: Int) -> SpacePolicy {
        SpacePolicy(
            disk: diskCondition, buffer: !isOverLimit ? .below : isFarOverLimit ? .farOver : .over,
            backlog: !isAheadOfFreeSpace ? .below : isFarAheadOfFreeSpace ? .farOver : .over,
            isFlushBlocked: degradations.isBackendBlocked, acceptsDeletesOnly: acceptsDeletesOnly,
            space: bytes > reserveUnit / 2 ? freeSpace : nil)
    }

    /// The disk's free and reserved space; `nil` if the disk does not report its size.
    package var freeSpace: FreeSpace? {
        guard let space = directory.ballast.space else { return nil }
        let files = journal.metrics
        return FreeSpace(
            free: space.freeBytes, reusable: reusableBytes, diskReserve: Int(clamping: diskReserve),
            unflushed: view.journalBytes, unwritten: stagedBytes - files.entryBytes, allocated: files.allocatedSpace,
            journalReserve: files.reserveSpace, reserveCapacity: files.reserveCapacity,
            acceptedWhileFull: view.journalBytes - unflushedBytesBeforeFull, ballast: space.ballastBytes,
            ballastFile: reserveUnit,
            usedBallast: directory.ballast.usedBytes, isBallastShort: directory.ballast.isShort)
    }

    /// The space that is available for new replicas; see `Heartbeat.bytesForMoves`.
    private var bytesForMoves: Int? {
        guard backend.capabilities.durable, let space = freeSpace, let volume = directory.ballast.space?.volume else {
            return nil
        }
        return MoveSpace.bytes(in: space, segment: settings.segmentBytes, volume: volume)
    }

    /// Whether storing this many bytes of records for a new replica is certain to leave space for the clients' writes.
    package func admitsMove(ofBytes size: Int) -> Bool {
        guard let bytes = bytesForMoves, let space = freeSpace else { return true }
        return moveSpace.admits(size, available: bytes, in: space, staged: stagedBytes)
    }

    private var diskReserve: UInt64 {
        Reserves.disk(configured: settings.reserveBytes, volume: directory.ballast.space?.volume ?? 0)
    }

    /// Updates the measurements in `freeSpace`, which are otherwise a second or two old. Makes one system call.
    package func measureFreeSpace() { directory.ballast.measureFreeSpace() }

    /// Reports the disk as full for a few seconds, because a peer's write of this size does not fit.
    package func noteNoSpace(for bytes: Int) { degradations.noteNoSpace(for: bytes, nowMilliseconds: nowMilliseconds) }

    /// Whether peers' values should wait, because the rest of the ballast is reserved for deletes.
    public var acceptsDeletesOnly: Bool { directory.ballast.isHalfUsed }

    /// Whether the journal is waiting for a full or read-only disk to accept writes again.
    public var isJournalBlocked: Bool { degradations.isJournalBlocked }

    /// How long the backend has been working on a batch that exceeded its timeout; `nil` when there is no such batch.
    public var flushStallMilliseconds: UInt64? {
        guard let time = flusher.batchDuration, time > batchTimeout else { return nil }
        return UInt64(time / .milliseconds(1))
    }

    /// Like `degradation`, but omits the error for a hung backend, which `flushStallMilliseconds` already reports.
    public var degradationBesidesHang: StorageError? {
        degradations.reasonBesidesHang(isBallastShort: directory.ballast.isShort)
    }

    func isOver(_ limit: Int) -> Bool {
        view.overlayBytes > limit || view.journalBytes / 4 > limit
    }

    /// The storage's statistics. O(1) except for the first call, which measures the backend. Later calls return the
    /// backend's last statistics, and request new ones from the flusher's thread if a second or more has passed since
    /// the last request.
    /// - Throws: the backend's errors.
    public func statistics() throws(StorageError) -> StorageStatistics {
        let metrics = journal.metrics
        let isDue = schedule.measureIfDue()
        let backend = try flusher.statistics(refreshing: isDue)
        if isDue {
            journal.changeSpares(.check)
            moveSpace.noteMeasurement(staged: stagedBytes)
        }
        noteSpace(backend)
        degradations.noteBackend(backend.notice)
        return StorageStatistics(
            backend: backend, overlayEntries: view.overlayEntries,
            overlayBytes: view.overlayBytes,
            journalSegments: metrics.segments, journalBytes: metrics.bytes, journalSyncs: metrics.syncs,
            flushes: flusher.flushes, appended: appended, durable: durable, flushed: flushed,
            scrub: scrub?.metrics ?? ScrubMetrics(),
            reservedBytes: metrics.bytes + metrics.spareBytes + UInt64(directory.ballast.presentBytes),
            missingReserveBytes: self.backend.capabilities.durable
                ? UInt64(metrics.missingReserveBytes + directory.ballast.usedBytes) : 0,
            bytesForMoves: bytesForMoves.map { UInt64(moveSpace.usable(of: $0)) })
    }

    /// Checks whether free space has dropped below the disk reserve. Call this after a flush, which measures the free
    /// space, because a burst of writes can use up the reserve between two calls of `statistics`.
    func checkForLowDisk() {
        guard backend.capabilities.durable, !isDiskLow, let space = directory.ballast.space else { return }
        let bytes = UInt64(space.freeBytes) + UInt64(reusableBytes)
        if bytes < diskReserve { degradations.noteSpace(bytes, reserve: diskReserve) }
    }

    /// Updates the low-space state and the journal's spare files from the backend's statistics.
    ///
    /// Reusable space inside the backend's files counts as free, because writes that fit into it need no new disk
    /// space, and deletes free only this kind of space.
    private func noteSpace(_ metrics: BackendStatistics) {
        reusableBytes = Int(clamping: metrics.bytesReusable)
        let bytes = metrics.bytesFree + metrics.bytesReusable
        let reserve = diskReserve
        guard backend.capabilities.durable else { return }
        degradations.hasFewInodes = directory.ballast.space?.hasFewFiles == true
        let files: JournalThread.Metrics = journal.metrics
        if files.missingSpareBytes > 0,
            metrics.bytesFree >= reserve + reserve / 4 + UInt64(clamping: 2 * files.missingSpareBytes)
        {
            journal.changeSpares(.add)
        }
        guard reserve > 0 else { return }
        let stored = metrics.bytesOnDisk - min(metrics.bytesReusable, metrics.bytesOnDisk)
        degradations.noteSpace(bytes, reserve: reserve, stored: stored)
        // Delete the journal's spare files only if deletes have not freed enough space, and the spare files would
        // restore the reserve. In all other cases the journal keeps them, because it could not allocate them again on a
        // full disk.
        if degradations.isLowAfterDeletes, bytes + files.spareBytes >= reserve { journal.changeSpares(.remove) }
    }
}
