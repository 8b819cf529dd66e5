import KVStorage

/// Limits the share of the core's time that deferrable scans take. One batch of purges can need thousands of range
/// scans, which would block a node with a slow backend for seconds. Confined to the core's thread.
final class ScanBudget {
    /// Scans get one part in this many of the core's time, in bursts of up to 100 ms.
    private static let shareDivisor: UInt64 = 4
    private static let burstNanoseconds: UInt64 = 100_000_000
    private static let maximumDebtNanoseconds: UInt64 = 2_000_000_000
    /// The time for deferrable work in one turn of the core's loop, in nanoseconds. It is short enough not to hold up
    /// heartbeats, even if the node gets only a fraction of a CPU.
    private static let turnSlice: UInt64 = 25_000_000
    /// Batches of purges start only in this first part of a slice. After a prefix delete, the batches of all partitions
    /// are due together, and client requests would wait behind their messages.
    private static let purgeSlice: UInt64 = 2_000_000

    private let clock: NodeClock
    /// A scan incurs a debt of `shareDivisor` times its duration, which passing time repays. This is the time at which
    /// the debt of the scans so far will be repaid, in nanoseconds.
    private var debtRepaidAt: UInt64 = 0
    private var sliceBeganAt: UInt64?

    init(clock: NodeClock = .system) { self.clock = clock }

    var now: UInt64 { clock.monotonicNanoseconds() }
    /// Whether the scans so far are within their share of the core's time. `hasTimeInTurn` checks the separate limit
    /// for one turn.
    var isWithinShare: Bool { debtRepaidAt < now + Self.burstNanoseconds * (Self.shareDivisor - 1) }

    /// Whether deferrable work may continue in this turn. The time slice starts with the first call, so the work makes
    /// progress however long the turn's requests have taken.
    func hasTimeInTurn() -> Bool { isWithin(Self.turnSlice) }

    func hasTimeForPurgeBatch() -> Bool { isWithin(Self.purgeSlice) }

    private func isWithin(_ slice: UInt64) -> Bool {
        guard let sliceBeganAt else {
            sliceBeganAt = now
            return true
        }
        return now < sliceBeganAt + slice
    }

    func beginTurn() { sliceBeganAt = nil }

    /// Accounts for a scan that ends now.
    func charge(since began: UInt64) {
        let now = now
        // The debt is capped because urgent scans ignore the budget, and must not block deferrable scans for long.
        debtRepaidAt = min(
            max(debtRepaidAt, began) + (now - began) * Self.shareDivisor, now + Self.maximumDebtNanoseconds)
    }
}
