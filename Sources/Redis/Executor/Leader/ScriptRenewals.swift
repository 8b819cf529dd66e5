import KVProtocols
import KVRedisCommands

/// Queues the stored scripts that commands have used, and extends the expiry of their records in small background
/// steps. Times are in milliseconds.
struct ScriptRenewals {
    /// The maximum number of queued scripts. A script beyond this limit is renewed only if it is used again.
    private static let maximumScripts = 25_000
    /// The limits of a step, which is kept short because it delays clients.
    private static let maximumScriptsPerStep = 100
    private static let maximumBytesPerStep = 1 << 20
    private static let stepDelay: UInt64 = 50
    /// The delay after a failed step, for example because a full disk rejected the renewals.
    private static let retryDelay: UInt64 = 1_000

    private var queuedKeys: Set<Key> = []
    private var pausedUntil: UInt64 = 0

    func isDue(now: UInt64) -> Bool { !queuedKeys.isEmpty && now >= pausedUntil }

    mutating func add(_ usedKeys: Set<Key>) {
        for key in usedKeys where queuedKeys.count < Self.maximumScripts { queuedKeys.insert(key) }
    }

    /// Writes the next renewals, and returns the scripts that need no further renewal once the writes are committed.
    func step(in keyspace: Keyspace) throws -> [Key] {
        // During a restore, the restored data determines which scripts exist, so all queued renewals are dropped.
        guard try !keyspace.isBeingRestored() else { return Array(queuedKeys) }
        keyspace.records.limits.valueBytes = CommandLimits.valueBytesCeiling
        var renewed: [Key] = []
        for key in queuedKeys.prefix(Self.maximumScriptsPerStep)
        where keyspace.records.readBytes < Self.maximumBytesPerStep {
            try keyspace.renewScript(at: key)
            renewed.append(key)
        }
        return renewed
    }

    /// Removes the renewed scripts from the queue, and schedules the next step.
    /// - Parameter renewed: empty if the step has failed.
    mutating func finish(_ renewed: [Key], now: UInt64) {
        queuedKeys.subtract(renewed)
        pausedUntil = now + (renewed.isEmpty ? Self.retryDelay : Self.stepDelay)
    }
}
