import KVProtocols

/// Calculates how long the flusher pauses between the batches that it passes to the backend.
///
/// A backend syncs a batch as a whole, and the disk writes pages in order of arrival. A journal sync that is queued
/// behind ten thousand pages waits for tens of milliseconds, and so does every client whose write depends on that sync.
/// Batches are therefore small, and the disk is free for the journal between them.
///
/// In total, a flush pauses for a multiple of its working time, up to a limit that bounds how long a value takes to
/// reach the backend. That total is divided among the batches, so many small batches pause no longer than one large
/// batch would.
enum FlushPacing {
    /// How urgently the current flush must finish, based on the backlog of changes that wait for the next flush.
    enum Urgency: Comparable {
        /// The backlog is no larger than the changes that arrive during one flush.
        case none
        /// The backlog is larger than the changes that arrive during one flush, so the flusher no longer pauses.
        case high
        /// The backlog is so large that clients will soon be rejected. Batches also grow, which lowers the cost per
        /// operation.
        case highest
    }

    /// The factor by which batches grow at the highest urgency.
    static let urgentBatchFactor = BackendRequestLimits.urgentBatchFactor
    /// The ratio of pause time to working time.
    static let pauseFactor: UInt64 = 8
    /// The maximum total pause of one flush, including the pause after it, in milliseconds.
    static let maxTotalPauseMilliseconds: UInt64 = 4_000

    /// Returns the pause, in milliseconds, after a batch that ran for `elapsed` milliseconds.
    /// - Parameters:
    ///   - operations: the number of operations in the batch.
    ///   - totalOperations: the number of operations in the flush.
    static func pause(afterBatchOf elapsed: UInt64, operations: Int, outOf totalOperations: Int) -> UInt64 {
        let maxBatchPause =
            maxTotalPauseMilliseconds * UInt64(max(0, operations)) / UInt64(max(1, operations, totalOperations))
        return min(pauseFactor * min(elapsed, maxTotalPauseMilliseconds), maxBatchPause)
    }

    /// Returns the remaining pause, in milliseconds, after a flush that ran for `elapsed` milliseconds in total, of
    /// which it paused for `pausedMilliseconds`.
    static func pause(afterFlushOf elapsed: UInt64, pausedMilliseconds: UInt64) -> UInt64 {
        let work = min(elapsed - min(pausedMilliseconds, elapsed), maxTotalPauseMilliseconds)
        let totalPause = min(pauseFactor * work, maxTotalPauseMilliseconds)
        return totalPause - min(pausedMilliseconds, totalPause)
    }
}
