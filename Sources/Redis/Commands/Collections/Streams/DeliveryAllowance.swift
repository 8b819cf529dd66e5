/// Limits the entries that one command delivers to a consumer. Otherwise, once the backlog is large, every read without
/// COUNT would exceed the command limits, and the consumer would never get an entry again.
struct DeliveryAllowance {
    private static let maximumEntries: Int = 10_000
    /// The maximum size of the delivered entries, which is less than half of the limit on a write command's reply.
    private static let maximumBytes: Int = 4 << 20
    private static let framingBytesPerValue: Int = 12

    private let budget: RequestBudget
    private var admittedCount: Int = 0
    private var admittedBytes: Int = 0

    init(_ context: CommandContext) { budget = context.budget }

    var remainingEntries: Int { max(Self.maximumEntries - admittedCount, 0) }

    /// Counts an entry's reply against the limits, and returns whether it fits. The first entry always fits.
    mutating func admit(_ reply: Reply) throws -> Bool {
        let size: (values: Int, bytes: Int) = reply.size
        let total: Int = admittedBytes + size.bytes + size.values * Self.framingBytesPerValue
        guard admittedCount == 0 || remainingEntries > 0 && total <= Self.maximumBytes else { return false }
        try budget.chargeCommandMemory(size.bytes + size.values * (Footprint.array + Footprint.elementReferences))
        (admittedCount, admittedBytes) = (admittedCount + 1, total)
        return true
    }
}
