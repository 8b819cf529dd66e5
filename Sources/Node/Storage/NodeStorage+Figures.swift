public import KVProtocols

/// The size of a storage, and the limits within which it stays.
extension NodeStorage {
    /// The estimated memory of all changes that the backend lacks.
    public var overlayBytes: Int { view.overlayBytes }

    package var overlayLimitBytes: Int { settings.overlayLimitBytes }

    /// Whether clients' writes should wait: the overlay is at its limit, or frequent rewrites of one key make the
    /// journal grow far beyond it.
    public var isOverLimit: Bool {
        isOver(settings.overlayLimitBytes)
    }

    /// Whether peers' records should wait, too: at twice the clients' limit, in memory or in the journal's queue.
    public var isFarOverLimit: Bool { isOver(2 * settings.overlayLimitBytes) }

    /// Whether the backend accepts nothing at the moment and the overlay has no more room: other nodes should lead
    /// then.
    public var isStuck: Bool { degradations.isBackendBlocked && isOverLimit }

    /// Whether a batch found damage in the backend. Intact records can be read, but no writes may be accepted: the
    /// remedy is an empty folder, and entries that are only in the journal would be lost with the old one.
    public var isDamaged: Bool { degradations.flushFailure == .damaged }

    /// Whether clients' values should wait for a flush, because the disk may not have space for more unflushed writes.
    package var isAheadOfFreeSpace: Bool { view.journalBytes > folder.ballast.maximumUnflushedBytes }

    /// The same for peers' values, at twice the limit.
    package var isFarAheadOfFreeSpace: Bool { view.journalBytes / 2 > folder.ballast.maximumUnflushedBytes }

    /// Whether the disk can store a write that needs this many bytes in the journal, and again in the backend. The
    /// ballast covers small writes. A larger one that did not fit would use up the ballast and then block the journal,
    /// and with it all deletes and elections.
    package func hasSpace(for bytes: Int) -> Bool {
        guard bytes > Ballast.pieceBytes, let (free, ballast) = folder.ballast.space, bytes > ballast / 4 else {
            return true
        }
        let needed = bytes + view.journalBytes
        let forJournal = needed <= journal.figures.allocatedRoom ? 0 : needed
        return forJournal <= free && needed - reusableBytes <= free - forJournal
    }

    /// How many more bytes the journal can take on a full disk, and still leave a part of its reserve to deletes.
    /// Without a reserve it leaves a quarter of the ballast.
    package var journalSpaceForValues: Int {
        guard let (free, size) = folder.ballast.space else { return 0 }
        // A disk that has used ballast and reports much free space is limited by a quota or by inodes.
        let usable = folder.ballast.isShort ? min(free, size / 8) : free
        let files: JournalThread.Figures = journal.figures
        let unwritten: Int = stagedBytes - files.entryBytes
        // A frame goes either into an existing file or into a new one.
        if let reserve = files.reserveRoom { return max(usable, files.allocatedRoom, reserve) - unwritten }
        let unallocated = usable - size / 4 + (size - folder.ballast.usedBytes)
        return max(unallocated, files.allocatedRoom + min(unallocated, 0)) - unwritten
    }

    /// Updates the figure that `hasSpace` uses, which is otherwise a second or two old. Makes one system call.
    package func measureFreeSpace() { folder.ballast.measureFreeSpace() }

    /// Makes the disk count as full for a few seconds, because a peer's write failed `hasSpace`.
    package func noteNoSpace(for bytes: Int) { degradations.noteNoSpace(for: bytes, nowMilliseconds: nowMilliseconds) }

    /// Whether peers' values should wait, because the rest of the reserved disk space is for deletes.
    public var takesDeletesOnly: Bool { folder.ballast.isHalved }

    /// Whether the journal is waiting for a full or read-only disk to accept writes again.
    public var isJournalRejected: Bool { degradations.isJournalRejected }

    /// How long the backend has been working on a batch that exceeded its timeout; `nil` when there is no such batch.
    public var flushStallMilliseconds: UInt64? {
        guard let time = flusher.batchTakes, time > longestBatch else { return nil }
        return UInt64(time / .milliseconds(1))
    }

    /// `degradation`, unless it only repeats `flushStallMilliseconds`.
    public var degradationBesidesHang: StorageError? {
        degradations.reasonBesidesHang(isBallastShort: folder.ballast.isShort)
    }

    func isOver(_ limit: Int) -> Bool {
        view.overlayBytes > limit || view.journalBytes / 4 > limit
    }

    /// The storage's figures. O(1) except for the first call, which measures the backend. Later calls return the
    /// backend's last figures, and request new ones from the flusher's thread if a second or more has passed since the
    /// last request.
    /// - Throws: the backend's errors.
    public func statistics() throws(StorageError) -> StorageStatistics {
        let figures = journal.figures
        let isDue = schedule.measureIfDue()
        let backend = try flusher.statistics(refreshing: isDue)
        noteRoom(backend)
        degradations.noteEngine(backend.notice)
        return StorageStatistics(
            backend: backend, overlayEntries: view.overlayEntries,
            overlayBytes: view.overlayBytes,
            journalSegments: figures.segments, journalBytes: figures.bytes, journalSyncs: figures.syncs,
            flushes: flusher.flushes, appended: appended, durable: durable, flushed: flushed,
            scrub: scrub?.figures ?? ScrubFigures())
    }

    /// Reusable space inside the engine's files counts as free: writes that fit into it need nothing from the disk, and
    /// it is the only space that deletes free.
    private func noteRoom(_ figures: BackendStatistics) {
        reusableBytes = Int(clamping: figures.bytesReusable)
        let bytes = figures.bytesFree + figures.bytesReusable
        let reserve = UInt64(max(0, settings.reserveBytes))
        guard backend.capabilities.durable else { return }
        let files: JournalThread.Figures = journal.figures
        if files.missingSpareBytes > 0,
            figures.bytesFree >= reserve + reserve / 4 + UInt64(clamping: 2 * files.missingSpareBytes)
        {
            journal.changeSpares(.add)
        }
        guard reserve > 0 else { return }
        let stored = figures.bytesOnDisk - min(figures.bytesReusable, figures.bytesOnDisk)
        degradations.noteRoom(bytes, reserve: reserve, stored: stored)
        // Otherwise the journal keeps its spares, because on a full disk it could not allocate them again.
        if degradations.isLowAfterDeletes, bytes + files.spareBytes >= reserve { journal.changeSpares(.remove) }
    }
}
