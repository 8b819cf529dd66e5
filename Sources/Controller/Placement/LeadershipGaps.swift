/// Distinguishes partitions that have lost their leader from those in a planned leader change. A planned change also
/// leaves a gap (a time without a known leader), because it takes an election, and nodes report the result one
/// heartbeat later. This type reads no clock: the time is an input.
///
/// Each partition has a running total of its time without a leader, and counts as faulty once the total reaches
/// `toleranceMilliseconds`. While the partition has a leader, the total shrinks by a quarter of the elapsed time. A
/// partition that keeps losing its leader soon after each election therefore counts as faulty, but a partition that has
/// several planned changes in a row does not.
public struct LeadershipGaps: Sendable {
    private static let decayDivisor = 4
    /// The maximum elapsed time that one call of `step` counts, in milliseconds. A longer time between two calls means
    /// that the controller's own process was paused.
    private static let maximumStepMilliseconds = 1_000

    /// A partition counts as faulty once its running total of time without a leader reaches this many milliseconds.
    /// This is longer than any planned change takes.
    public let toleranceMilliseconds: Int
    private var gaps: [Gap] = []
    private var lastStepAt: Int?

    private struct Gap {
        var milliseconds = 0
        var hadLeader = false
    }

    public init(toleranceMilliseconds: Int) {
        self.toleranceMilliseconds = toleranceMilliseconds
    }

    /// Records which partitions have a leader now. O(partitions).
    public mutating func step(hasLeader: [Bool], now: Int) {
        let elapsed = min(Self.maximumStepMilliseconds, max(0, now - (lastStepAt ?? now)))
        lastStepAt = now
        if gaps.count != hasLeader.count { gaps = [Gap](repeating: Gap(), count: hasLeader.count) }
        for (index, hasLeader) in hasLeader.enumerated() {
            if hasLeader {
                gaps[index].hadLeader = true
                gaps[index].milliseconds = max(0, gaps[index].milliseconds - elapsed / Self.decayDivisor)
            } else {
                gaps[index].milliseconds = min(
                    2 * toleranceMilliseconds, gaps[index].milliseconds + elapsed)
            }
        }
    }

    /// Whether a leaderless partition has lacked a leader for longer than a planned change would explain.
    public func isFaulty(_ partition: Int) -> Bool {
        gaps.indices.contains(partition) && gaps[partition].milliseconds >= toleranceMilliseconds
    }

    /// Whether the partition has had a leader at any time since tracking started.
    public func hadLeader(_ partition: Int) -> Bool {
        gaps.indices.contains(partition) && gaps[partition].hadLeader
    }
}
