import KVProtocols

/// The write-ahead log in front of the backend. It consists of segment files, which contain frames (batches of
/// entries). An entry's *position* is its sequence number, not a byte offset. The files are preallocated and recycled:
/// a *spare* is an unused file that waits to become a segment, and the *reserve* is an extra file for use when the disk
/// is full.
///
/// All methods block, and must be called by one thread at a time.
///
/// **Order of durability:** a segment is named `segment-...` only after its header is durable. Frames are written to a
/// segment only after its name is durable. A later segment gets frames only after every frame of the earlier segment
/// has been synced. A segment without a valid header, or a gap between two segments, is therefore corruption, and never
/// the result of a crash.
final class Journal {
    /// The maximum number of buffers in one write; Linux accepts 1,024.
    private static let maxFramesPerWrite = 512
    /// The maximum number of files kept for reuse.
    private static let maxSpareCount = 2
    /// The number of bytes that `fillAheadWithZeros` fills at a time.
    private static let zeroFillBytes = 1 << 20
    /// `fillAheadWithZeros` writes no zeros after a write that is longer than this. Syncing the file system's metadata
    /// costs little compared with such a write.
    private static let maxWriteBytesForZeroFill = 64 << 10
    private static let zeros = [UInt8](repeating: 0, count: zeroFillBytes / 4)

    private let files: JournalDirectory
    private let directoryID: UInt64
    private let segmentBytes: Int
    /// The size of the smaller segment that is used if the disk has no space for a full-size segment. A frame that
    /// needs more gets a larger segment.
    private let smallSegmentBytes: Int
    /// The segments, in ascending order. New frames are appended to the last segment.
    private var segments: [JournalSegment]
    private var spares: [JournalSpare]
    private var reserve: JournalReserve
    /// Whether the last segment was made from the reserve file.
    private var isUsingReserve: Bool = false
    /// Whether a failed write may have left valid frames after the last segment's end. A new segment would overlap
    /// those frames, which recovery treats as corruption.
    private var hasUnfinishedWrite: Bool = false
    /// The total size of the entries that this instance has made durable.
    private(set) var durableEntryBytes: Int = 0
    /// The position up to which every entry is on disk.
    private(set) var durablePosition: UInt64
    private(set) var syncCount: UInt64 = 0
    /// The duration of the latest sync.
    private(set) var lastSyncNanoseconds: UInt64 = 0
    private let clock: NodeClock
    /// Whether the last segment was written before the restart, and its unused space has not been freed.
    private var hasUnusedTail = true
    /// The amount of free disk space at which creating a spare file is retried; `nil` unless a spare file did not fit
    /// on the disk.
    private var retrySparesAtFreeBytes: UInt64?

    /// Takes the result of `JournalRecovery` and starts a new segment after the recovered ones, so that the remains of
    /// a torn write can never be mistaken for a frame.
    /// - Parameters:
    ///   - reserveUnitBytes: the size in bytes from which `smallSegmentBytes` is derived; see
    ///     `Reserves.defaultUnitBytes`.
    ///   - freeBallast: frees the ballast, which is a file that sets aside space for when the disk is full. Returns
    ///     whether it freed any space.
    /// - Throws: `.full`, or any other error that prevents a new segment.
    init(
        _ recovered: JournalRecovery, segmentBytes: Int,
        reserveLengths: ClosedRange<Int> = Reserves.maximum.journalReserveSizes(volumeBytes: 0),
        reserveUnitBytes: Int = Reserves.defaultUnitBytes,
        clock: NodeClock = .system, freeBallast: () -> Bool = { false }
    ) throws(StorageError) {
        files = recovered.files
        directoryID = recovered.directoryID
        self.clock = clock
        self.segmentBytes = max(segmentBytes, SegmentHeader.length * 2)
        smallSegmentBytes = max(reserveUnitBytes / 2, SegmentHeader.length + reserveUnitBytes / 4)
        segments = recovered.segments
        spares = recovered.spares
        reserve = try JournalReserve(files, lengths: reserveLengths)
        durablePosition = recovered.lastPosition
        var (isStarted, isFirstAttempt) = (false, true)
        var mayUseReserve: Bool = false
        while !isStarted {
            do throws(StorageError) {
                try startSegment(number: recovered.nextSegmentNumber, frameLength: 0, mayUseReserve: mayUseReserve)
                isStarted = true
            } catch {
                guard error.code == .full else { throw error }
                // Retry once before using the ballast, because the first attempt may itself have freed space; see
                // `acquireSegmentFile`.
                if exchange(&isFirstAttempt, with: false) || freeBallast() { continue }
                guard !exchange(&mayUseReserve, with: true) else { throw error }
            }
        }
    }

    /// Frees the unused space at the end of the last segment from before the restart, and returns the number of bytes
    /// freed. The file's space is allocated again before the file is reused.
    private func freeUnusedTail() -> Int {
        guard exchange(&hasUnusedTail, with: false), let last = segments.last else { return 0 }
        return last.file.punchHole(from: last.endOffset) ? last.file.length - last.endOffset : 0
    }

    var segmentCount: Int { segments.count }
    var totalSegmentBytes: UInt64 { segments.reduce(0) { $0 + UInt64($1.file.length) } }

    /// The space that `removeSpares` would free.
    var spareBytes: UInt64 { UInt64(spares.count * segmentBytes + (reserve.exists ? reserve.length : 0)) }

    /// The size of the file that the next `addSpares` would create; 0 if it would create none.
    var missingSpareBytes: Int {
        guard retrySparesAtFreeBytes == nil else { return 0 }
        return lacksSpare ? segmentBytes : reserve.needsFile ? reserve.targetLength : 0
    }

    /// The maximum number of bytes of values that the reserve can hold. The rest of the reserve is kept for deletes.
    var reserveCapacityBytes: Int { reserve.length - reserve.bytesKeptForDeletes }

    /// The number of bytes by which the reserve is shorter than it should be.
    var missingReserveBytes: Int { reserve.targetLength - (reserve.exists || isUsingReserve ? reserve.length : 0) }

    private var lacksSpare: Bool { segments.count + spares.count < 2 }

    /// The length of the longest frame that needs neither the reserve nor newly allocated disk space.
    var preallocatedBytes: Int {
        spares.contains(where: \.isAllocated)
            ? segmentBytes - SegmentHeader.length : isUsingReserve ? 0 : remainingSegmentBytes
    }

    /// How many more bytes of values the reserve can hold; `nil` if the journal has no reserve.
    var remainingReserveBytes: Int? {
        if reserve.exists { return reserve.length - SegmentHeader.length - reserve.bytesKeptForDeletes }
        return isUsingReserve ? max(remainingSegmentBytes - reserve.bytesKeptForDeletes, 0) : nil
    }

    /// Writes the frames in order and syncs, with one write and one sync if they fit into the segment. Removes durable
    /// frames from `frames` and passes them to `onDurable`.
    /// - Throws: `.full`: the remaining frames were not synced and may be written again. After any other error the
    ///   journal must not be used.
    func write(
        _ frames: inout ArraySlice<JournalFrame>, onDurable: (ArraySlice<JournalFrame>) -> Void
    ) throws(StorageError) {
        var previous: UInt64 = durablePosition
        for frame in frames {
            guard frame.firstPosition == previous + 1 else {
                throw StorageError(safetyViolation: "journal position \(frame.firstPosition) follows \(previous)")
            }
            previous = frame.lastPosition
            reserve.raiseTargetLength(forFrameLength: frame.byteCount)
        }
        while let first = frames.first {
            if remainingSegmentBytes < first.paddedLength {
                try startSegment(number: nextNumber, frameLength: first.paddedLength, mayUseReserve: true)
            }
            let active = segments.count - 1
            let salt = segments[active].header.salt
            var parts: [UnsafeRawBufferPointer] = []
            parts.reserveCapacity(min(frames.count, Journal.maxFramesPerWrite))
            var length = 0
            for frame in frames.prefix(Journal.maxFramesPerWrite) {
                guard length + frame.paddedLength <= remainingSegmentBytes else { break }
                parts.append(frame.seal(salt: salt, durable: durablePosition))
                length += frame.paddedLength
            }
            let group = frames.prefix(parts.count)
            hasUnfinishedWrite = true
            try segments[active].file.write(parts, at: segments[active].endOffset)
            try Journal.fillAheadWithZeros(afterWriteOf: length, in: &segments[active])
            let syncStartedAt = clock.monotonicNanoseconds()
            try Journal.sync(segments[active].file)
            syncCount += 1
            lastSyncNanoseconds = clock.monotonicNanoseconds() &- syncStartedAt
            segments[active].endOffset += length
            hasUnfinishedWrite = false
            for frame in group { durableEntryBytes += frame.byteCount - JournalFrame.headerLength }
            frames = frames.dropFirst(parts.count)
            if let last = group.last { durablePosition = last.lastPosition }
            segments[active].lastPosition = durablePosition
            onDurable(group)
        }
    }

    /// Makes later syncs cheap by filling the space ahead with zeros, after a write of `length` bytes at the segment's
    /// end. The first write into preallocated space changes the file system's metadata, and a sync that includes such a
    /// change takes twice as long. Zeros are never a valid frame, whichever part of them survives a crash.
    private static func fillAheadWithZeros(afterWriteOf length: Int, in segment: inout JournalSegment)
        throws(StorageError)
    {
        let end = segment.endOffset + length
        guard end > segment.writtenLength else { return }
        segment.writtenLength = end
        guard length <= maxWriteBytesForZeroFill else { return }
        let fillEnd = min(end + zeroFillBytes, segment.file.length)
        while segment.writtenLength < fillEnd {
            let count = min(zeros.count, fillEnd - segment.writtenLength)
            try segment.file.write(count == zeros.count ? zeros : Array(zeros.prefix(count)), at: segment.writtenLength)
            segment.writtenLength += count
        }
    }

    /// Releases the segments whose entries are in the backend, except the current segment. O(segments released).
    func release(upTo position: UInt64) throws(StorageError) {
        if isUsingReserve, !hasUnfinishedWrite, position >= durablePosition, spares.contains(where: \.isAllocated) {
            try leaveReserve()
        }
        var count = 0
        while count < segments.count - 1, segments[count].lastPosition <= position {
            do {
                try recycle(segments[count])
            } catch  where error.code == .full || error.code == .readOnly {
                // There is no space even for a directory entry, so the remaining segments wait until the next call.
                break
            }
            segments[count].file.close()
            count += 1
        }
        guard count > 0 else { return }
        // Sync the renames before a file is reused. Otherwise a crash could leave a new header in a file that still has
        // its old segment name.
        try files.sync()
        segments.removeFirst(count)
    }

    /// Starts a new segment in a spare file, so that the segment in the reserve file can be released and the whole
    /// reserve becomes available again.
    private func leaveReserve() throws(StorageError) {
        do {
            try startSegment(number: nextNumber, frameLength: 0)
        } catch  where error.code == .full || error.code == .readOnly {
            // Ignore the error. The journal continues in the reserve, and the next release tries again.
        }
    }

    /// Creates a spare file if the journal has only one file, and otherwise creates the reserve file. A segment can be
    /// released only after the next segment has started, so a journal with one file cannot continue for long once the
    /// disk is full.
    func addSpares() throws(StorageError) {
        guard missingSpareBytes > 0 else { return }
        // No segment has the number 0, so this name is unused.
        let name: String = Journal.spareName(0)
        do {
            guard lacksSpare else { return try reserve.create() }
            try files.create(name, length: segmentBytes).close()
            spares.append(JournalSpare(name: name, isAllocated: true))
        } catch  where error.code == .readOnly || error.code == .full {
            // Postpone further attempts, because under a quota each attempt could briefly take the space that other
            // writes need. The next segment is allocated on demand, and that allocation reports a full disk.
            retrySparesAtFreeBytes = freeBytes.map { $0 + UInt64(missingSpareBytes) } ?? .max
        }
    }

    /// Forgets the spare files that have been deleted, so that `addSpares` creates them again. Also allows a postponed
    /// `addSpares` to try again if the disk now has enough space.
    func checkSpares() {
        if let needed = retrySparesAtFreeBytes, freeBytes ?? 0 >= needed { retrySparesAtFreeBytes = nil }
        // A directory that cannot be listed now, for lack of file descriptors for example, is checked the next time.
        guard let names = try? files.names() else { return }
        spares.removeAll { !names.contains($0.name) }
        reserve.updateExistence(from: names)
    }

    /// Deletes the spare files and the reserve, to free their disk space.
    func removeSpares() throws(StorageError) {
        retrySparesAtFreeBytes = nil
        do {
            while let spare = spares.last {
                try files.removeUnused(spare.name)
                spares.removeLast()
            }
            try reserve.remove()
        } catch  where error.code == .readOnly || error.code == .full {
            // Ignore the error. The caller retries for as long as the disk is low on space.
        }
    }

    private func recycle(_ segment: JournalSegment) throws(StorageError) {
        // Prefer to keep the file as the reserve, unless it has the length of a normal segment and there is no spare
        // yet. A segment from before the restart (`writtenLength` is 0) may have holes, so it cannot become the
        // reserve.
        if segment.writtenLength > 0, segment.file.length != segmentBytes || !spares.isEmpty,
            try reserve.adopt(segment.header.name, length: segment.file.length)
        {
            return
        }
        guard spares.count < Journal.maxSpareCount, segment.file.length == segmentBytes else {
            return try files.remove(segment.header.name)
        }
        let spare = Journal.spareName(segment.header.number)
        try files.rename(segment.header.name, to: spare)
        spares.append(
            JournalSpare(name: spare, writtenLength: segment.writtenLength, isAllocated: segment.writtenLength > 0))
    }

    /// Replaces all segments with one empty segment if the backend has every entry, so that the next start reads only
    /// that segment's header. Nothing may be written afterwards.
    /// - Parameter flushedPosition: the position up to which the backend has every entry.
    func truncateForCleanStop(flushedPosition: UInt64) throws(StorageError) {
        guard flushedPosition == durablePosition, let active = segments.last else { return }
        try startSegment(number: active.header.number + 1, frameLength: 0, isCleanStop: true)
        try release(upTo: flushedPosition)
    }

    func close() {
        for segment in segments { segment.file.close() }
    }

    /// Returns the error for a corrupt journal, which explains the danger and the remedy.
    static func corruptionError(_ what: String, path: String = "") -> StorageError {
        StorageError(
            .damaged,
            """
            the journal is corrupt (\(what)) and acknowledged writes may be missing; \(StorageError.rebuildAdvice)
            """, path: path)
    }

    static func spareName(_ number: UInt64) -> String { "spare-\(hexadecimal(number))" }

    /// The disk's free space; `nil` if the disk does not report it.
    private var freeBytes: UInt64? { (try? files.disk.space(in: files.path)).map { min($0.freeBytes, 1 << 62) } }

    private var nextNumber: UInt64 { segments[segments.count - 1].header.number + 1 }

    private var remainingSegmentBytes: Int {
        segments.last.map { $0.file.length - $0.endOffset } ?? 0
    }

    /// Syncs a file. A failed sync poisons the journal, because the kernel may have marked the pages clean, so that a
    /// second sync would succeed and prove nothing.
    private static func sync(_ file: any StorageFile) throws(StorageError) {
        do {
            try file.sync()
        } catch {
            throw StorageError(
                .poisoned,
                """
                journal fsync failed: the state on disk is unknown, so writes are no longer acknowledged; check \
                the disk, then restart the node
                """, cause: error.cause, path: error.path)
        }
    }

    /// Returns the file for a new segment, with space for a frame of `frameLength` bytes. If the disk has no space for
    /// a full-size segment, returns the reserve or else a smaller file. A smaller file only has to last until the
    /// backend has the entries of the other segments, which can then be recycled.
    private func acquireSegmentFile(number: UInt64, frameLength: Int, mayUseReserve: Bool) throws(StorageError) -> (
        JournalSpare, any StorageFile
    ) {
        let minimumLength: Int = SegmentHeader.length + frameLength
        if minimumLength <= segmentBytes, let spare = try takeSpare() { return spare }
        let new: JournalSpare = JournalSpare(name: Journal.spareName(number))
        do throws(StorageError) {
            return (new, try files.create(new.name, length: max(segmentBytes, minimumLength)))
        } catch  where error.code == .full {
            if mayUseReserve, minimumLength <= reserve.length, let taken = try reserve.take() { return taken }
            // Free the unused tail of the previous segment, and allocate that space again immediately, before the
            // backend can take it. If that segment was made from the reserve, its tail may be the space that was kept
            // for deletes. Subtracting `smallSegmentBytes` leaves a margin for partly used blocks.
            if case let tailBytes = freeUnusedTail() - smallSegmentBytes,
                tailBytes > max(smallSegmentBytes, minimumLength)
            {
                return (new, try files.create(new.name, length: tailBytes))
            }
            let smallLength: Int = max(smallSegmentBytes, minimumLength)
            guard smallLength < segmentBytes else { throw error }
            return (new, try files.create(new.name, length: smallLength))
        }
    }

    /// Takes a spare file and makes sure that all its space is allocated. A file from before the restart may have
    /// holes, if it was copied or the disk was full.
    private func takeSpare() throws(StorageError) -> (JournalSpare, any StorageFile)? {
        while let spare = spares.popLast() {
            guard let file = try files.openUnused(spare.name) else { continue }
            do throws(StorageError) {
                if !spare.isAllocated { try file.reserveSpace() }
                return (spare, file)
            } catch {
                file.close()
                guard error.code == .full else { throw error }
                try files.remove(spare.name)
            }
        }
        return nil
    }

    /// Creates the next segment, with space for at least one frame of `frameLength` bytes.
    private func startSegment(number: UInt64, frameLength: Int, isCleanStop: Bool = false, mayUseReserve: Bool = false)
        throws(StorageError)
    {
        let (hadReserve, hadUnusedTail) = (reserve.exists, hasUnusedTail)
        let (spare, file) = try acquireSegmentFile(
            number: number, frameLength: frameLength, mayUseReserve: mayUseReserve)
        let isReserve: Bool = hadReserve && !reserve.exists
        let header = SegmentHeader(
            directoryID: directoryID, number: number, firstPosition: durablePosition + 1, fileLength: file.length,
            isCleanStop: isCleanStop)
        do {
            try file.write(header.bytes, at: 0)
            try Journal.sync(file)
            try files.rename(spare.name, to: header.name)
        } catch let error {
            // The file does not have a segment's name yet, so the segment has not started, and a retry after a full
            // disk is safe.
            file.close()
            if isReserve, try reserve.adopt(spare.name, length: file.length) { throw error }
            if file.length == segmentBytes { spares.append(spare) } else { try files.remove(spare.name) }
            throw error
        }
        do {
            try files.sync()
        } catch {
            throw StorageError(
                .poisoned, "fsync of the journal directory failed; check the disk, then restart the node",
                cause: error.cause, path: error.path)
        }
        // The new segment also counts as the reserve if there was no reserve file after a restart on a full disk, and
        // the unused tail of the previous segment was freed to create it.
        isUsingReserve = isReserve || hadUnusedTail && !hasUnusedTail && !hadReserve
        hasUnusedTail = false
        segments.append(
            JournalSegment(
                header: header, file: file, lastPosition: header.firstPosition - 1, endOffset: SegmentHeader.length,
                writtenLength: spare.writtenLength))
    }
}
