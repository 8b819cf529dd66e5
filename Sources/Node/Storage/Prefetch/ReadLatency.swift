/// Decides from observed durations whether one kind of backend read is too slow for the event loop.
///
/// Each read has an allowed duration. A slower read adds its excess time to a debt, and a faster read reduces the debt.
/// Reads become slow when the debt exceeds `slowDebtThreshold`, and stay slow until the debt is back at zero. The
/// effect of one sample is capped, because a preempted thread looks like a slow disk. All times are in nanoseconds.
struct ReadLatency {
    private static let maximumExcess = 2_500_000
    private static let maximumCredit = 500_000
    private static let slowDebtThreshold = 9_000_000
    private static let maximumDebt = 20_000_000
    /// The duration at which a single scan proves that the backend is slow. Waiting for more samples would block the
    /// event loop long enough to cause an election.
    private static let conclusiveScanDuration: UInt64 = 250_000_000

    private var debt = 0
    private(set) var isSlow = false

    /// Records a lookup's duration. The allowance is a few times the cost of handing the lookup to another thread, plus
    /// the time to copy its value.
    mutating func observeLookup(nanoseconds: UInt64, bytes: Int) { observe(nanoseconds, allowed: 60_000 + bytes) }

    /// Records a scan's duration. The allowance is enough to open one cached file per entry.
    mutating func observeScan(nanoseconds: UInt64, entries: Int) {
        if nanoseconds >= Self.conclusiveScanDuration { debt = Self.maximumDebt }
        observe(nanoseconds, allowed: 300_000 + 15_000 * entries)
    }

    private mutating func observe(_ nanoseconds: UInt64, allowed: Int) {
        let excess = min(max(Int(clamping: nanoseconds) - allowed, -Self.maximumCredit), Self.maximumExcess)
        debt = min(max(debt + excess, 0), Self.maximumDebt)
        isSlow = isSlow ? debt > 0 : debt > Self.slowDebtThreshold
    }
}
