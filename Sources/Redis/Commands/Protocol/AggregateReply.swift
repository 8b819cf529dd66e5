/// Builds a reply whose length depends on stored data. If the reply goes to a client rather than a script, each value
/// is encoded immediately, because a short element takes about ten times as much memory in a `Reply` as it does when
/// encoded.
struct AggregateReply {
    enum Kind {
        case array
        case map
        case set
        case pairs
    }

    /// The encoded length of an empty bulk string.
    private static let minimumValueBytes = 6

    private let kind: Kind
    private let budget: RequestBudget
    private let version: ProtocolVersion
    private let encodesValues: Bool
    private var output = Bytes()
    private var values: [Reply] = []
    private var encodedCount = 0

    /// - Parameter count: exactly how many values the caller will append. A map entry or a pair counts as two values.
    init(_ kind: Kind, count: Int, _ context: CommandContext) throws {
        self.kind = kind
        budget = context.budget
        version = context.version
        encodesValues = context.encodesReplies
        try CommandAbort.checkReply(size: count * Self.minimumValueBytes)
        try budget.spend(count * Work.perValue)
        guard encodesValues else { return }
        switch (kind, version) {
        case (.array, _), (_, .resp2): output.appendHeader("*", Int64(count))
        case (.map, .resp3): output.appendHeader("%", Int64(count / 2))
        case (.set, .resp3): output.appendHeader("~", Int64(count))
        case (.pairs, .resp3): output.appendHeader("*", Int64(count / 2))
        }
    }

    mutating func append(_ value: Reply) throws {
        guard encodesValues else {
            let size = value.size
            try budget.chargeCommandMemory(size.bytes + size.values * (Footprint.array + Footprint.elementReferences))
            return values.append(value)
        }
        let before = output.count
        if kind == .pairs, version == .resp3, encodedCount.isMultiple(of: 2) { output.appendHeader("*", 2) }
        value.write(to: &output, as: version)
        encodedCount += 1
        try CommandAbort.checkReply(size: output.count)
        // Charge 50% extra, because a growing array has spare capacity.
        try budget.chargeCommandMemory((output.count - before) * 3 / 2)
    }

    var reply: Reply {
        if encodesValues { return .encoded(output) }
        switch kind {
        case .array: return .array(values)
        case .map: return .map(values)
        case .set: return .set(values)
        case .pairs: return .pairs(values)
        }
    }
}
