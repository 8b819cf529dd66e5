import KVOperations
import KVRedisCommands

/// Paces the `Reclaimer`, which deletes garbage records in steps. The pacing is needed because each step delays
/// clients. Times are in milliseconds.
struct ReclaimSchedule {
    /// The interval between scans of the task queue while no task is expected. It is long, because even an empty scan
    /// sorts the partition's unflushed writes, and such a scan finds only the tasks that a restore has written.
    private static let idleInterval: UInt64 = 60_000
    /// The delay after a failure, and between the checks of tasks that become due one after another.
    private static let retryDelay: UInt64 = 1_000
    /// The minimum delay between steps. Together with the size of a step, it keeps deletes below the rate at which
    /// tombstones are purged.
    private static let minimumDelay: UInt64 = 50

    private var reclaimer = Reclaimer()
    private var dueAt: UInt64 = 0
    private var stepStartedAt: UInt64 = 0
    /// When the earliest newly written task is due. It is separate from `dueAt`, because the reclaimer's current pass
    /// through the task queue may already be beyond the task's key.
    private var newTaskDueAt = UInt64.max
    /// The earliest time at which the next step may start.
    private var pausedUntil: UInt64 = 0

    func isDue(now: UInt64) -> Bool { now >= max(min(dueAt, newTaskDueAt), pausedUntil) }

    /// Records the tasks that a transaction may have written.
    mutating func recordTasks(of keyspace: Keyspace, now: UInt64, wallMilliseconds: UInt64) {
        guard let due = keyspace.earliestTaskDueAt else { return }
        newTaskDueAt = min(
            newTaskDueAt, now + min(max(due - min(due, wallMilliseconds), Self.minimumDelay), Self.idleInterval))
    }

    /// Prepares a step, and returns a copy of the reclaimer to run it with. `finishStep` adopts the copy if the step
    /// succeeds.
    mutating func beginStep(now: UInt64) -> Reclaimer {
        (stepStartedAt, pausedUntil) = (now, now + Self.retryDelay)
        if reclaimer.isAtStart, now >= newTaskDueAt { (dueAt, newTaskDueAt) = (now, .max) }
        return reclaimer
    }

    /// Shortens the pause. Call this if a full disk has rejected the step, because its next flush may free space.
    mutating func retrySoon(now: UInt64) { pausedUntil = now + Self.minimumDelay }

    /// Adopts the reclaimer's new state, and schedules the next step. Call this once the step's deletes are committed.
    mutating func finishStep(_ advanced: Reclaimer, hasMore: Bool, now: UInt64, wallMilliseconds: UInt64) {
        reclaimer = advanced
        pausedUntil = now + max(hasMore ? Self.minimumDelay : Self.retryDelay, 4 * (now - stepStartedAt))
        let delay =
            advanced.nextDueAt.map { min($0 - min($0, wallMilliseconds), Self.idleInterval) } ?? Self.idleInterval
        dueAt = hasMore ? now : now + delay
    }
}
