import KVProtocols

/// Calculates how long the flusher pauses between the batches that it passes to the backend.
///
/// A backend syncs a batch as a whole, and the disk writes pages in order of arrival. A journal sync that is queued
/// behind ten thousand pages waits for tens of milliseconds, and so does every client whose write depends on that sync.
/// Batches are therefore small, and the disk is free for the journal between them.
///
/// In total, a flush pauses for a multiple of its working time, up to a limit that bounds how long a value takes to
/// reach the backend. Spreading the pause between small batches takes no longer than one large batch followed by one
/// pause.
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
    static let growth = BackendLoad.urgentBatchFactor
    /// The ratio of pause time to working time.
    static let factor: UInt64 = 8
    /// The maximum total pause of one flush, including the pause after it, in milliseconds.
    static let longestMilliseconds: UInt64 = 4_000

    /// Returns the pause, in milliseconds, after a batch that ran for `took` milliseconds.
    /// - Parameters:
    ///   - part: the number of operations in the batch.
    ///   - whole: the number of operations in the flush.
    static func rest(afterMilliseconds took: UInt64, part: Int, of whole: Int) -> UInt64 {
        let share = longestMilliseconds * UInt64(max(0, part)) / UInt64(max(1, part, whole))
        return min(factor * min(took, longestMilliseconds), share)
    }

    /// Returns the remaining pause, in milliseconds, after a flush that ran for `took` milliseconds in total, of which
    /// it paused for `pausedMilliseconds`.
    static func rest(afterFlushOf took: UInt64, pausedMilliseconds: UInt64) -> UInt64 {
        let work = min(took - min(pausedMilliseconds, took), longestMilliseconds)
        let all = min(factor * work, longestMilliseconds)
        return all - min(pausedMilliseconds, all)
    }
}
