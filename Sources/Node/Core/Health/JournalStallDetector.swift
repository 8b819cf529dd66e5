/// Detects stalled journal syncs. To clients, a stall of several seconds looks like a lost quorum, and nothing else
/// shows which node's disk caused it.
struct JournalStallDetector {
    enum StallEvent: Hashable {
        case began
        case ended(milliseconds: UInt64)
    }

    /// A sync that takes this many milliseconds is a stall, not just a slow sync.
    static let thresholdMilliseconds: UInt64 = 1_000
    /// The longest expected gap between two calls, in milliseconds. A longer gap means that the process itself was
    /// delayed, for example paused, which is not evidence of a disk problem.
    private static let maximumGapMilliseconds: UInt64 = 500

    private var durable: UInt64 = 0
    /// The last time at which the journal made progress or had nothing to sync.
    private var lastProgressAt: UInt64 = 0
    private var checkedAt: UInt64 = 0
    private var isStalled = false

    /// How long the current stall has lasted; 0 when there is none.
    var stalledMilliseconds: UInt64 { isStalled ? checkedAt - lastProgressAt : 0 }

    /// Reports a stall that has just begun or ended, and returns `nil` otherwise. Call it several times a second.
    /// - Parameters:
    ///   - appended: the journal position up to which entries have been appended.
    ///   - durable: the journal position up to which entries have been synced.
    ///   - now: the monotonic time in milliseconds.
    mutating func check(appended: UInt64, durable: UInt64, now: UInt64) -> StallEvent? {
        defer { checkedAt = now }
        guard durable == self.durable, durable != appended else {
            defer {
                self.durable = durable
                lastProgressAt = now
                isStalled = false
            }
            return isStalled ? .ended(milliseconds: now - lastProgressAt) : nil
        }
        if !isStalled, now > checkedAt + Self.maximumGapMilliseconds { lastProgressAt = now }
        guard !isStalled, now >= lastProgressAt + Self.thresholdMilliseconds else { return nil }
        isStalled = true
        return .began
    }
}
