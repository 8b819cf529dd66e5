public import KVProtocols

/// The storage's size, and the limits that bound it.
///
/// The *overlay* is the in-memory write buffer. The *ballast* is disk space that is preallocated for use on a full
/// disk. The *journal's reserve* is a preallocated file that only the journal uses on a full disk. The *disk reserve*
/// is the threshold of free space below which writes other than deletes are rejected.
extension NodeStorage {
    /// The estimated memory use of all changes that have not been flushed to the backend.
    public var overlayBytes: Int { view.overlayBytes }

    package var overlayLimitBytes: Int { settings.overlayLimitBytes }

    /// Whether clients' writes should wait, because the overlay's memory exceeds `overlayLimitBytes`, or frequent
    /// rewrites of one key have made the unflushed part of the journal more than four times that large.
    public var isOverOverlayLimit: Bool {
        exceedsOverlayLimit(settings.overlayLimitBytes)
    }

    /// Whether all records from peers should wait, too. Like `isOverOverlayLimit`, but at twice the limit.
    public var isFarOverOverlayLimit: Bool { isOverlayFull(for: 0) }

    /// Whether a write of this size should wait, even if it comes from a peer; see `SpacePolicy.writeBuffer`.
    private func isOverlayFull(for bytes: Int) -> Bool {
        let reserve: Int = settings.overlayLimitBytes / 4
        let share: Int = SpacePolicy.share(ofSmallWriteReserve: reserve, forWriteOf: bytes)
        return exceedsOverlayLimit(2 * settings.overlayLimitBytes - reserve + share)
    }

    /// Whether the backend currently accepts no writes and the overlay is full. Leadership should then move to other
    /// nodes.
    public var isBackendBlockingWrites: Bool { degradationReasons.isBackendBlocked && isOverOverlayLimit }

    /// Whether a flush found corruption in the backend. Intact records can be read, but no writes may be accepted: the
    /// remedy is to start with an empty data directory, and entries that are only in the journal would be lost with the
    /// old directory.
    public var isCorrupt: Bool { degradationReasons.flushErrorCode == .damaged }

    /// Whether clients' writes, other than deletes, should wait for a flush, because the disk may not have space for
    /// more unflushed writes.
    package var isOverUnflushedLimit: Bool { exceedsUnflushedLimit(times: 1) }

    /// Whether peers' writes, other than deletes, should wait for a flush. Like `isOverUnflushedLimit`, but at twice
    /// the limit.
    package var isFarOverUnflushedLimit: Bool { exceedsUnflushedLimit(times: 2) }

    private func exceedsUnflushedLimit(times factor: Int) -> Bool {
        view.unflushedJournalBytes / factor > directory.ballast.maximumUnflushedBytes
            || usesFilePerRecord && view.overlayEntryCount / factor > directory.ballast.maximumUnflushedFiles
    }

    /// The size of one ballast file, which is also the unit of the other space reserves; see
    /// `Reserves.defaultUnitBytes`.
    package var reserveUnitBytes: Int { directory.ballast.fileBytes }

    /// Whether the disk is writable, low on space, blocked or corrupt. Reading it takes no lock.
    package var diskCondition: SpacePolicy.Disk {
        if isCorrupt { return .corrupt }
        guard let code = degradation?.code, code == .full || code == .readOnly else { return .writable }
        return isDiskLow ? .low : .blocked
    }

    /// Returns the policy that decides whether to accept a write of this size. Takes locks only for a write that may be
    /// too large for the ballast.
    package func spacePolicy(for bytes: Int) -> SpacePolicy {
        SpacePolicy(
            disk: diskCondition,
            writeBuffer: !isOverOverlayLimit ? .belowLimit : isOverlayFull(for: bytes) ? .overTwiceLimit : .overLimit,
            flushBacklog: !isOverUnflushedLimit ? .belowLimit : isFarOverUnflushedLimit ? .overTwiceLimit : .overLimit,
            isFlushBlocked: degradationReasons.isBackendBlocked, acceptsDeletesOnly: acceptsDeletesOnly,
            space: bytes > reserveUnitBytes / 2 ? freeSpace : nil)
    }

    /// The disk's free and reserved space; `nil` if the disk does not report its size.
    package var freeSpace: FreeSpace? { space.freeSpace(stagedBytes: stagedBytes) }

    /// Whether storing this many bytes of records for a new replica is certain to leave space for the clients' writes.
    package func hasSpaceForMove(ofBytes size: Int) -> Bool { space.admitsMove(of: size, stagedBytes: stagedBytes) }

    /// Updates the measurements in `freeSpace`, which are otherwise a second or two old. Makes a few system calls.
    package func measureFreeSpace() { directory.ballast.measureFreeSpace() }

    /// Reports the disk as full for a few seconds, because a peer's write of this size does not fit.
    package func recordOversizedWrite(of bytes: Int) {
        degradationReasons.recordOversizedWrite(of: bytes, nowMilliseconds: nowMilliseconds)
    }

    /// Whether peers' writes, other than deletes, should wait, because the rest of the ballast is reserved for deletes.
    public var acceptsDeletesOnly: Bool { directory.ballast.isHalfUsed }

    /// Whether the journal is waiting for a full or read-only disk to accept writes again.
    public var isJournalBlocked: Bool { degradationReasons.isJournalBlocked }

    /// How long the backend has been working on a batch that exceeded its timeout; `nil` when there is no such batch.
    public var flushStallMilliseconds: UInt64? {
        guard let time = flusher.batchDuration, time > batchTimeout else { return nil }
        return UInt64(time / .milliseconds(1))
    }

    /// Like `degradation`, but omits the error for a hung backend, which `flushStallMilliseconds` already reports.
    public var degradationBesidesHang: StorageError? {
        degradationReasons.reasonBesidesHang(isBallastShort: directory.ballast.isShort)
    }

    func exceedsOverlayLimit(_ limit: Int) -> Bool {
        view.overlayBytes > limit || view.unflushedJournalBytes / 4 > limit
    }

    /// The storage's statistics. O(1) except for the first call, which measures the backend. Later calls return the
    /// backend's last statistics, and request new ones from the flusher's thread if a second or more has passed since
    /// the last request.
    /// - Throws: the backend's errors.
    public func statistics() throws(StorageError) -> StorageStatistics {
        let metrics = journal.metrics
        let shouldRefresh = flushSchedule.claimStatisticsRefresh()
        let backend = try flusher.statistics(refreshing: shouldRefresh)
        if shouldRefresh {
            journal.changeSpares(.check)
            space.recordStatisticsRequest(stagedBytes: stagedBytes)
        }
        space.update(backend, reasons: &degradationReasons)
        degradationReasons.setBackendNotice(backend.notice)
        return StorageStatistics(
            backend: backend, overlayEntries: view.overlayEntryCount,
            overlayBytes: view.overlayBytes,
            journalSegments: metrics.segmentCount, journalBytes: metrics.totalSegmentBytes,
            journalSyncs: metrics.syncCount,
            flushes: flusher.flushCount, appended: appendedPosition, durable: durablePosition, flushed: flushedPosition,
            scrub: scrub?.metrics ?? ScrubMetrics(),
            reservedBytes: metrics.totalSegmentBytes + metrics.spareBytes + UInt64(directory.ballast.presentBytes),
            missingReserveBytes: self.backend.capabilities.durable
                ? UInt64(metrics.missingReserveBytes + directory.ballast.usedBytes) : 0,
            bytesForMoves: space.bytesForMoves(stagedBytes: stagedBytes))
    }
}
