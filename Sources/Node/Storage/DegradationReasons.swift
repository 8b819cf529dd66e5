import KVProtocols

/// The reasons why the storage temporarily cannot accept writes. Each reason begins and ends independently, and is
/// stored as the error to report.
///
/// One more reason is not stored here, but passed in as `isBallastShort`: part of the ballast (the disk space that is
/// preallocated for use on a full disk) has been used and not restored.
struct DegradationReasons {
    private static let oversizedErrorLifetimeMilliseconds: UInt64 = 5_000

    /// The path of the data directory, for error messages.
    private let path: String
    private var journalDegradation: StorageError?
    private var flushDegradation: StorageError?
    /// The error while the backend hangs in a batch, as of the last call of `detectHang`.
    private(set) var hangDegradation: StorageError?
    private var lowSpaceDegradation: StorageError?
    /// The peak size of the backend's data since the disk became low on space.
    private var peakStoredBytes: UInt64 = 0
    /// Whether the disk is still low on space although more than half of the data has been deleted.
    private(set) var isLowAfterDeletes: Bool = false
    /// The error while a peer keeps sending a write that does not fit on the disk, and the time at which the error
    /// expires.
    private var oversizedWrite: (error: StorageError, untilMilliseconds: UInt64)?
    /// The error for the problem that the backend itself reported in its statistics, as of the last call of
    /// `NodeStorage.statistics`.
    private var backendDegradation: StorageError?
    private var lastHangCheckMilliseconds: UInt64 = 0

    /// Whether the disk is short of inodes, but not of bytes.
    var hasFewInodes = false

    init(path: String) { self.path = path }

    /// Whether any of the stored reasons is set. This is checked for every write, and is inlined so that it does not
    /// copy the errors.
    @inline(__always) var hasReason: Bool {
        journalDegradation != nil || flushDegradation != nil || hangDegradation != nil || lowSpaceDegradation != nil
            || oversizedWrite != nil || backendDegradation != nil
    }

    /// Returns the reason with the highest precedence, or `nil` if there is none.
    func reason(isBallastShort: Bool) -> StorageError? {
        journalDegradation ?? flushDegradation ?? hangDegradation ?? ballastDegradation(isBallastShort)
            ?? lowSpaceDegradation ?? oversizedWrite?.error ?? backendDegradation
    }

    /// Like `reason`, but while the backend hangs, returns only an error of the journal or the flush.
    func reasonBesidesHang(isBallastShort: Bool) -> StorageError? {
        hangDegradation == nil ? reason(isBallastShort: isBallastShort) : journalDegradation ?? flushDegradation
    }

    /// Whether the disk is short of space. Always `false` while the journal is blocked, or while the flush fails for
    /// another reason.
    func isDiskLow(isBallastShort: Bool) -> Bool {
        guard journalDegradation == nil else { return false }
        if let flushDegradation { return flushDegradation.code == .full }
        return lowSpaceDegradation != nil || oversizedWrite != nil || isBallastShort
    }

    var isJournalBlocked: Bool { journalDegradation != nil }

    /// The error code of the current flush, if it has failed.
    var flushErrorCode: StorageError.Code? { flushDegradation?.code }

    var isBackendBlocked: Bool { (flushDegradation ?? hangDegradation) != nil }

    /// Records the journal's error, or `nil` when the journal accepts entries again.
    mutating func setJournalError(_ error: StorageError?) { journalDegradation = error }

    /// Records the flush's error, or `nil` when the flush has finished.
    mutating func setFlushError(_ error: StorageError?) { flushDegradation = error }

    /// Records the problem that the backend reports in its statistics. `notice` is empty if there is none.
    mutating func setBackendNotice(_ notice: String) {
        backendDegradation = notice.isEmpty ? nil : StorageError(.inUse, notice, path: path)
    }

    static func freeBytesToResumeWrites(reserve: UInt64) -> UInt64 { reserve + reserve / 4 }

    /// Compares the free bytes with the reserve. Once the disk is low on space, it counts as low until the free space
    /// reaches 125% of the reserve. After more than half of the data is deleted, 100% is enough, because a small disk
    /// may not reach 125% even when empty.
    /// - Parameter storedBytes: the size of the backend's data, in bytes.
    mutating func updateFreeSpace(_ freeBytes: UInt64, reserve: UInt64, storedBytes: UInt64 = 0) {
        peakStoredBytes = lowSpaceDegradation == nil ? storedBytes : max(peakStoredBytes, storedBytes)
        let hasShrunk = storedBytes < peakStoredBytes / 2
        let needed = hasShrunk ? reserve : Self.freeBytesToResumeWrites(reserve: reserve)
        isLowAfterDeletes = hasShrunk && freeBytes < needed
        if freeBytes < (lowSpaceDegradation == nil ? reserve : needed) {
            lowSpaceDegradation = StorageError(
                .full,
                """
                the disk is nearly full: \(freeBytes >> 20) MiB are free, and writes resume at \
                \((needed + (1 << 20) - 1) >> 20) MiB because of the reserve for deletes and repairs; free some space, \
                delete keys (some plugins then need kv backend compact), or lower limits.disk_reserve_bytes
                """, path: path)
        } else {
            lowSpaceDegradation = nil
        }
    }

    mutating func recordOversizedWrite(of bytes: Int, nowMilliseconds: UInt64) {
        let message =
            "the disk is nearly full: a write of \(bytes >> 10) KiB does not fit; free disk space or delete keys"
        oversizedWrite = (
            StorageError(.full, message, path: path), nowMilliseconds + Self.oversizedErrorLifetimeMilliseconds
        )
    }

    mutating func expireOversizedWrite(nowMilliseconds: UInt64) {
        if let until = oversizedWrite?.untilMilliseconds, nowMilliseconds >= until { oversizedWrite = nil }
    }

    /// Detects a hung backend. Backends wait for other programs' locks, and some, such as LMDB, do so without a timeout
    /// or an error.
    /// - Parameter batchDuration: returns how long the current batch has been running. It takes the flusher's lock, so
    ///   it is not called on every tick.
    mutating func detectHang(nowMilliseconds: UInt64, batchTimeout: Duration, batchDuration: () -> Duration?) {
        guard nowMilliseconds >= lastHangCheckMilliseconds + 500 else { return }
        lastHangCheckMilliseconds = nowMilliseconds
        guard let time = batchDuration(), time > batchTimeout else { return hangDegradation = nil }
        guard hangDegradation == nil else { return }
        hangDegradation = StorageError(
            .inUse,
            "the backend has not finished a write for \(time.components.seconds) s: another program, such as a shell or a "
                + "backup, has locked its files, or the disk is hung; stop that program, or check the disk",
            path: path)
    }

    /// Returns the error to report while part of the ballast has been used and not restored.
    private func ballastDegradation(_ isBallastShort: Bool) -> StorageError? {
        guard isBallastShort else { return nil }
        let (cause, remedy) =
            hasFewInodes
            ? ("the disk has no inodes left", "delete files or keys")
            : ("the disk is full, or has no inodes or quota left", "free disk space or delete keys")
        return StorageError(.full, "\(cause): writes other than deletes are rejected; \(remedy)", path: path)
    }
}
