/// Distinguishes partitions that have lost their leader from those in a planned leader change. Each planned change
/// takes an election, and nodes report the result one heartbeat later. Pure: the time is an input.
///
/// Time without a leader accumulates, and decays at a quarter of that rate while there is a leader. A partition that
/// has a leader only briefly therefore counts as faulty, but a partition that moves several times in a row does not.
public struct LeadershipGaps: Sendable {
    private static let decayDivisor = 4
    /// The maximum time that one step counts, in milliseconds. A longer gap means that the controller's own process was
    /// paused.
    private static let longestStep = 1_000

    /// The time without a leader, in milliseconds, from which a gap counts as a fault. It is longer than any planned
    /// change.
    public let tolerated: Int
    private var partitions: [Gap] = []
    private var lastStep: Int?

    private struct Gap {
        var milliseconds = 0
        var wasLed = false
    }

    public init(tolerated: Int) {
        self.tolerated = tolerated
    }

    /// Records which partitions have a leader now. O(partitions).
    public mutating func step(isLed: [Bool], now: Int) {
        let passed = min(Self.longestStep, max(0, now - (lastStep ?? now)))
        lastStep = now
        if partitions.count != isLed.count { partitions = [Gap](repeating: Gap(), count: isLed.count) }
        for (index, isLed) in isLed.enumerated() {
            if isLed {
                partitions[index].wasLed = true
                partitions[index].milliseconds = max(0, partitions[index].milliseconds - passed / Self.decayDivisor)
            } else {
                partitions[index].milliseconds = min(2 * tolerated, partitions[index].milliseconds + passed)
            }
        }
    }

    /// Whether a leaderless partition has lacked a leader for longer than a planned change would explain.
    public func isFault(_ partition: Int) -> Bool {
        partitions.indices.contains(partition) && partitions[partition].milliseconds >= tolerated
    }

    /// Whether the partition has had a leader at any time since tracking started.
    public func wasLed(_ partition: Int) -> Bool {
        partitions.indices.contains(partition) && partitions[partition].wasLed
    }
}
