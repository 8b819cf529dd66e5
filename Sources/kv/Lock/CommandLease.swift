import KVClient
import KVProtocols

/// A lock or a session that must stay held for as long as a `GuardedCommand` runs.
protocol CommandLease: Sendable {
    /// The time at which the command is stopped, unless the lease is renewed first.
    var deadline: ContinuousClock.Instant { get }
    /// The error to report if the command was stopped because `deadline` passed.
    var renewalOverdueError: StoreError { get }
    /// The lock's values for the command's environment; `nil` leaves the environment unchanged.
    var fencing: (token: KVProtocols.Version, owner: String)? { get }

    /// Renews the lease until it is lost or the task is cancelled. Returns the reason for the loss, or `nil` after a
    /// cancellation.
    func renewUntilLost(onRenewal: @escaping @Sendable () -> Void) async -> StoreError?
}

extension HeldLock: CommandLease {
    var fencing: (token: KVProtocols.Version, owner: String)? { (token, String(decoding: owner, as: UTF8.self)) }
}

extension StoreSession: CommandLease {
    var fencing: (token: KVProtocols.Version, owner: String)? { nil }

    var renewalOverdueError: StoreError {
        StoreError(.lockLost, "lost the session: \(lost.first?.description ?? "its keys were not renewed in time")")
    }

    func renewUntilLost(onRenewal: @escaping @Sendable () -> Void) async -> StoreError? {
        await waitForLoss(onRenewal: onRenewal) == nil ? nil : renewalOverdueError
    }
}
