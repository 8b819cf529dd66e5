/// Measures how long a leader's proposals take to commit, by timing consecutive groups of them. It is used only for
/// status reporting. Times are in milliseconds, with the precision of a tick.
struct CommitDelay: Sendable {
    /// The current group consists of the proposals before this one.
    private var end: UInt64 = 0
    private var begunAt: UInt64?
    private var previous: UInt64 = 0

    mutating func tick(firstUncommitted: UInt64, next: UInt64, now: UInt64) {
        guard firstUncommitted >= end else { return }
        previous = now - (begunAt ?? now)
        end = next
        begunAt = firstUncommitted < next ? now : nil
    }

    /// The time of the current group or the previous one, whichever is longer.
    func milliseconds(now: UInt64) -> UInt64 { max(previous, now - (begunAt ?? now)) }
}
