/// Limits the entries that one command hands to a consumer. A worker that reads without COUNT would otherwise exceed
/// the limits of a command at every attempt once its backlog is large, and never get a job again.
struct DeliveryAllowance {
    private static let maximumEntries: Int = 10_000
    /// Less than half of the limit on the reply of a write.
    private static let maximumBytes: Int = 4 << 20
    private static let framingBytes: Int = 12

    private let budget: RequestBudget
    private var entries: Int = 0
    private var bytes: Int = 0

    init(_ context: CommandContext) { budget = context.budget }

    var remainingEntries: Int { max(Self.maximumEntries - entries, 0) }

    /// Whether the entry's reply still fits. The first always does.
    mutating func admit(_ reply: Reply) throws -> Bool {
        let size: (values: Int, bytes: Int) = reply.size
        let total: Int = bytes + size.bytes + size.values * Self.framingBytes
        guard entries == 0 || remainingEntries > 0 && total <= Self.maximumBytes else { return false }
        try budget.hold(size.bytes + size.values * (Footprint.array + Footprint.slots))
        (entries, bytes) = (entries + 1, total)
        return true
    }
}
