import KVRedisCommands

/// Paces the reclaimer, whose steps delay clients. Times are in milliseconds.
struct ReclaimSchedule {
    private static let idleInterval: UInt64 = 1_000
    /// With the size of a step, this stays below the rate at which tombstones are purged.
    private static let shortestPause: UInt64 = 50

    private var reclaimer = Reclaimer()
    private var dueAt: UInt64 = 0
    private var begunAt: UInt64 = 0
    private var isBusy = false

    func isDue(now: UInt64) -> Bool { now >= dueAt }

    /// New garbage is waiting.
    mutating func hurry(now: UInt64) {
        if !isBusy { dueAt = min(dueAt, now + Self.shortestPause) }
    }

    mutating func begin(now: UInt64) -> Reclaimer {
        (begunAt, dueAt, isBusy) = (now, now + Self.idleInterval, false)
        return reclaimer
    }

    /// Call once the step's deletes are committed.
    mutating func finish(_ advanced: Reclaimer, hasMore: Bool, now: UInt64) {
        (reclaimer, isBusy) = (advanced, hasMore)
        dueAt = now + max(hasMore ? Self.shortestPause : Self.idleInterval, 4 * (now - begunAt))
    }
}
