/// Decides when to start the next flush of buffered writes to the backend. It never reads a clock: the caller passes
/// the time to `tick`.
struct FlushSchedule {
    /// The time since the last change after which the storage counts as idle.
    private static let idleAfterMilliseconds: UInt64 = 100
    /// How long changes accumulate under load. Together with the size limit of the write buffer (the overlay), this
    /// bounds the journal replay after a crash.
    private static let accumulationMilliseconds: UInt64 = 5_000
    /// The changes per second at or above which the storage is under load.
    private static let loadedChangesPerSecond: UInt64 = 1_000
    /// How long a flush may be blocked by a full disk before later changes are merged into it.
    private static let mergeAfterMilliseconds: UInt64 = 1000

    private let flushDelayMilliseconds: UInt64
    /// The time of the last tick.
    private(set) var nowMilliseconds: UInt64 = 0
    private var dirtySinceMilliseconds: UInt64 = 0
    /// The journal position before the first change that no flush has taken yet. That change was made at
    /// `dirtySinceMilliseconds`.
    private var dirtySincePosition: UInt64 = 0
    /// The position of the last appended journal entry, as of the last tick.
    private var lastAppendedPosition: UInt64 = 0
    /// The time of the last tick at which new journal entries had been appended.
    private var lastChangeAtMilliseconds: UInt64 = 0
    /// The start time of the current flush.
    private var flushStartedAtMilliseconds: UInt64 = 0
    /// The end of the pause after the last flush.
    private var pausedUntilMilliseconds: UInt64 = 0
    /// When the backend's statistics were last requested.
    private var statisticsRequestedAtMilliseconds: UInt64 = 0

    init(flushDelayMilliseconds: UInt64) { self.flushDelayMilliseconds = flushDelayMilliseconds }

    /// Whether the oldest unflushed change has waited long enough, and the flusher's pause is over.
    var isFlushDue: Bool {
        let waited = nowMilliseconds - min(dirtySinceMilliseconds, nowMilliseconds)
        return waited >= flushDelayMilliseconds && nowMilliseconds >= pausedUntilMilliseconds
    }

    /// Whether to keep accumulating changes. Under load, a later flush is much cheaper per change, because more of its
    /// changes fall on the same pages of the backend.
    var shouldKeepAccumulating: Bool {
        let waited: UInt64 = nowMilliseconds - min(dirtySinceMilliseconds, nowMilliseconds)
        let changes: UInt64 = lastAppendedPosition - min(dirtySincePosition, lastAppendedPosition)
        return !isIdle && waited < Self.accumulationMilliseconds
            && changes * 1_000 >= waited * Self.loadedChangesPerSecond
    }

    var isIdle: Bool { nowMilliseconds >= lastChangeAtMilliseconds + FlushSchedule.idleAfterMilliseconds }

    /// Whether the current flush started so long ago that, if a full disk blocks it, later changes may be merged into
    /// it.
    var mayMergeFlush: Bool { nowMilliseconds >= flushStartedAtMilliseconds + FlushSchedule.mergeAfterMilliseconds }

    mutating func tick(nowMilliseconds now: UInt64, appendedPosition: UInt64) {
        if nowMilliseconds == 0 { dirtySinceMilliseconds = now }
        nowMilliseconds = max(now, nowMilliseconds)
        if appendedPosition != lastAppendedPosition {
            lastAppendedPosition = appendedPosition
            lastChangeAtMilliseconds = nowMilliseconds
        }
    }

    mutating func recordFirstChange(after position: UInt64) {
        (dirtySinceMilliseconds, dirtySincePosition) = (nowMilliseconds, position)
    }

    mutating func beginFlush() { flushStartedAtMilliseconds = nowMilliseconds }

    /// Records the end of a flush, and schedules the pause after it.
    /// - Parameter pausedMilliseconds: how long the flush paused between its batches, in milliseconds.
    mutating func finishFlush(pausedMilliseconds: UInt64) {
        let elapsed = nowMilliseconds - flushStartedAtMilliseconds
        pausedUntilMilliseconds =
            nowMilliseconds + FlushPacing.pause(afterFlushOf: elapsed, pausedMilliseconds: pausedMilliseconds)
    }

    /// Whether the backend's statistics should be refreshed now. Returns `true` at most once a second.
    mutating func claimStatisticsRefresh() -> Bool {
        let isDue = nowMilliseconds - min(statisticsRequestedAtMilliseconds, nowMilliseconds) >= 1000
        if isDue { statisticsRequestedAtMilliseconds = nowMilliseconds }
        return isDue
    }
}
