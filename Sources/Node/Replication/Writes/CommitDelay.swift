/// Measures how long a leader's proposals take to commit. It times one group at a time: the proposals that were
/// uncommitted when the previous group finished. The result is used only for status reporting. Times are in
/// milliseconds, with the precision of a tick.
struct CommitDelay: Sendable {
    /// The sequence number of the first proposal after the current group.
    private var groupEndSequence: UInt64 = 0
    private var groupStartedAt: UInt64?
    private var previousGroupDuration: UInt64 = 0

    mutating func tick(firstUncommitted: UInt64, nextSequence: UInt64, now: UInt64) {
        guard firstUncommitted >= groupEndSequence else { return }
        previousGroupDuration = now - (groupStartedAt ?? now)
        groupEndSequence = nextSequence
        groupStartedAt = firstUncommitted < nextSequence ? now : nil
    }

    /// Returns how long the current group has been waiting or how long the previous group took, whichever is longer.
    func milliseconds(now: UInt64) -> UInt64 { max(previousGroupDuration, now - (groupStartedAt ?? now)) }
}
