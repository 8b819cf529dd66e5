import KVReplication

/// Lets the writes of a committed transaction share the journal's next disk sync, instead of triggering a sync of their
/// own. The writes are already durable in the transaction record. The delay affects only timing: `DurabilityGate` still
/// holds the replica's acknowledgements of these writes (its `applied` messages) until the sync.
struct SyncDelay {
    /// The maximum delay, in milliseconds. The event loop's first turn after this time starts the sync.
    private static let maximumMilliseconds: UInt64 = 4

    /// The journal position up to which a sync has been requested.
    private var syncRequestedUpTo: UInt64 = 0
    /// The current delay, if any: all journal entries after `syncRequestedUpTo` and up to `position` may wait for a
    /// later sync until the time `until`.
    private var delay: (position: UInt64, until: UInt64)?

    /// Starts, extends or cancels the delay. Call it after a state machine step that has messages to send once its
    /// journal entries are durable. The step staged the entries after `before` and up to `position`.
    mutating func update(_ output: borrowing Output, stagedAfter before: UInt64, upTo position: UInt64, now: UInt64) {
        guard output.mayWait, before == delay?.position ?? syncRequestedUpTo,
            output.afterPersist.allSatisfy({ if case .applied = $0.message { true } else { false } })
        else { return delay = nil }
        delay = (position, delay?.until ?? now + Self.maximumMilliseconds)
    }

    /// Returns whether the caller has to pass the staged entries to the journal for a sync now. If so, ends the delay.
    mutating func shouldSync(appended: UInt64, now: UInt64) -> Bool {
        if let delay, delay.position == appended, now < delay.until { return false }
        (syncRequestedUpTo, delay) = (appended, nil)
        return true
    }
}
