import KVReplication

/// Lets the writes of a committed transaction share the journal's next sync, instead of triggering their own. They are
/// already durable in the transaction record. This affects only timing: `DurabilityGate` still holds the votes for
/// these writes.
struct SyncDelay {
    /// The longest delay, in milliseconds. The first turn after this time starts the sync.
    private static let maximumMilliseconds: UInt64 = 4

    /// The journal position of the last commit.
    private var committed: UInt64 = 0
    /// The current delay. It is set while every entry after `committed` and up to `position` may wait.
    private var delay: (position: UInt64, until: UInt64)?

    /// Records a step that has messages to send once the journal is durable up to `position`.
    mutating func note(_ output: borrowing Output, stagedAfter before: UInt64, upTo position: UInt64, now: UInt64) {
        guard output.mayWait, before == delay?.position ?? committed,
            output.afterPersist.allSatisfy({ if case .applied = $0.message { true } else { false } })
        else { return delay = nil }
        delay = (position, delay?.until ?? now + Self.maximumMilliseconds)
    }

    /// Whether the caller has to commit now.
    mutating func isDue(appended: UInt64, now: UInt64) -> Bool {
        if let delay, delay.position == appended, now < delay.until { return false }
        (committed, delay) = (appended, nil)
        return true
    }
}
