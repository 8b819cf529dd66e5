import KVProtocols

/// How long the flusher rests between the batches that it hands to the backend.
///
/// A backend syncs a batch as a whole, and the disk writes pages in the order in which they arrive. A journal that
/// syncs behind ten thousand of them waits for tens of milliseconds, and so do all clients with a write in it. So
/// batches are small, and between them the disk is free for the journal. In total a flush rests for a multiple of its
/// work, up to a limit, within which a value reaches the backend; a single large batch followed by one rest would take
/// as long.
enum FlushPacing {
    /// The amount of changes that waits for the current flush to end.
    enum Urgency: Comparable {
        /// No more waits than arrives during one flush.
        case none
        /// More waits, so the flusher no longer rests.
        case high
        /// So much waits that clients will soon be refused. Batches grow as well, which costs less for each operation.
        case highest
    }

    /// How much larger batches are at the highest urgency.
    static let growth = BackendLoad.urgentGrowth
    /// The rest as a multiple of the work.
    static let factor: UInt64 = 8
    /// The longest total rest of one flush, including the rest after it, in milliseconds.
    static let longestMilliseconds: UInt64 = 4_000

    /// The rest in milliseconds after a batch that took `took` and had `part` of the `whole` operations of its flush.
    static func rest(afterMilliseconds took: UInt64, part: Int, of whole: Int) -> UInt64 {
        let share = longestMilliseconds * UInt64(max(0, part)) / UInt64(max(1, part, whole))
        return min(factor * min(took, longestMilliseconds), share)
    }

    /// The remaining rest, in milliseconds, after a flush that took `took` in total, `rested` of it at rest.
    static func rest(afterFlushOf took: UInt64, rested: UInt64) -> UInt64 {
        let work = min(took - min(rested, took), longestMilliseconds)
        let all = min(factor * work, longestMilliseconds)
        return all - min(rested, all)
    }
}
