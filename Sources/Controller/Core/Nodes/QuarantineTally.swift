/// Turns a node's quarantine counter into events. The set of quarantined replicas is not enough, because a replica can
/// be quarantined and rebuilt between two heartbeats.
struct QuarantineTally {
    /// The minimum time between events, so that a failing disk does not flood the event log.
    private static let intervalMilliseconds = 5_000

    private var boot: UInt64 = 0
    private var loggedCount: UInt64 = 0
    private var nextEventAt = Int.min

    /// Marks the quarantines since the last event as logged, if the next event is due. `total` is the node's total
    /// number of quarantines since it started.
    /// - Returns: the number of quarantines to log now; `nil` if there are no new ones, or if the last event was too
    ///   recent.
    mutating func takeUnlogged(total: UInt64, boot: UInt64, now: Int) -> UInt64? {
        if boot != self.boot { (self.boot, loggedCount) = (boot, 0) }
        guard total > loggedCount, now >= nextEventAt else { return nil }
        defer { (loggedCount, nextEventAt) = (total, now + Self.intervalMilliseconds) }
        return total - loggedCount
    }
}
