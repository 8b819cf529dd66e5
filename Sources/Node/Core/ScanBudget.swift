/// Limits the share of the core's time that deferrable scans take. One batch of purges can need thousands of range
/// scans, which would block a node with a slow backend for seconds. Confined to the core's thread.
final class ScanBudget {
    /// Scans get a quarter of the time, in bursts of up to 100 ms.
    private static let share = 4
    private static let burst = Duration.milliseconds(100)

    /// When the scans so far are paid for.
    private var paidAt = ContinuousClock.now

    var hasTime: Bool { paidAt < .now + Self.burst * (Self.share - 1) }

    /// Accounts for a scan that ends now.
    func charge(since began: ContinuousClock.Instant) {
        let now = ContinuousClock.now
        // Urgent scans ignore the budget, and must not leave a long debt.
        paidAt = min(max(paidAt, began) + (now - began) * Self.share, now + .seconds(2))
    }
}
