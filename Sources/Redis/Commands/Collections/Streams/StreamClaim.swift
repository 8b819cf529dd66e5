/// XCLAIM and XAUTOCLAIM, which transfer pending entries to another consumer.
struct StreamClaim {
    static let all: [Command] = [
        Command("xautoclaim", -6, .write, keys: .one, claimIdle), Command("xclaim", -6, .write, keys: .one, claimByID),
    ]

    /// The maximum number of pending entries that XAUTOCLAIM examines for each entry that it may return.
    private static let scanFactor: Int = 10

    private let now: UInt64
    private let minimumIdleTime: Int64
    private var deliveredAt: UInt64
    private var deliveryCountOverride: UInt64?
    private var returnsOnlyIDs: Bool = false
    private var isForced: Bool = false
    /// The LASTID option of XCLAIM, which advances the group's last delivered ID if that is lower.
    private var lastID: StreamID = .min

    private init(_ arguments: [Bytes], now: UInt64) throws {
        self.now = now
        deliveredAt = now
        minimumIdleTime = try arguments[4].integer(
            or: CommandError("Invalid min-idle-time argument for \(arguments[0].keyword.uppercased())"))
    }

    private static func claimByID(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let group: ConsumerGroup = try .open(arguments[2], at: arguments[1], context)
        var claim: StreamClaim = try StreamClaim(arguments, now: context.now)
        var (rest, ids): (ArraySlice<Bytes>, [StreamID]) = (arguments[5...], [])
        while let id = rest.first.flatMap({ try? StreamID($0) }) {
            ids.append(id)
            rest.removeFirst()
        }
        while !rest.isEmpty { try claim.parseOption(&rest) }
        if claim.lastID > group.lastDeliveredID {
            try group.setPosition(to: claim.lastID, entriesRead: group.entriesRead)
        }
        let consumer: ConsumerGroup.Consumer = try group.findOrCreateConsumer(arguments[3], context)
        var claimed: [Reply] = []
        for id in ids {
            let old: ConsumerGroup.PendingEntry? = try group.pendingEntry(id)
            guard try group.stream.contains(id) else {
                if let old { try group.remove(old) }
                continue
            }
            guard old.map(claim.isIdle) ?? claim.isForced else { continue }
            let reply: Reply = try claim.reply(for: id, in: group.stream)
            try context.budget.chargeCommandMemory(
                reply.size.bytes + reply.size.values * (Footprint.array + Footprint.elementReferences))
            try claim.transfer(id, from: old, to: consumer, in: group)
            claimed.append(reply)
        }
        try group.recordAttempt(of: consumer, isActive: !claimed.isEmpty, now: context.now)
        try group.stream.save()
        return .array(claimed)
    }

    private mutating func parseOption(_ rest: inout ArraySlice<Bytes>) throws {
        let option: Bytes = rest.removeFirst()
        let invalid: CommandError = CommandError("Invalid \(option.keyword.uppercased()) option argument for XCLAIM")
        switch option.keyword {
        case "force": isForced = true
        case "justid": returnsOnlyIDs = true
        case "idle" where !rest.isEmpty, "time" where !rest.isEmpty:
            let number: Int64 = try rest.removeFirst().integer(or: invalid)
            let time: Int64 = option.keyword == "idle" ? Int64(clamping: now) &- number : number
            deliveredAt = min(UInt64(exactly: time) ?? now, now)
        case "retrycount" where !rest.isEmpty:
            deliveryCountOverride = UInt64(exactly: try rest.removeFirst().integer(or: invalid))
        case "lastid" where !rest.isEmpty: lastID = try StreamID(rest.removeFirst())
        default: throw CommandError("Unrecognized XCLAIM option '\(option.excerpt)'")
        }
    }

    private static func claimIdle(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        var claim: StreamClaim = try StreamClaim(arguments, now: context.now)
        var cursor: StreamID? = try StreamID(bound: arguments[5], isUpper: false)
        var (rest, limit): (ArraySlice<Bytes>, Int) = (arguments[6...], 100)
        while let option = rest.popFirst()?.keyword {
            switch option {
            case "justid": claim.returnsOnlyIDs = true
            case "count" where !rest.isEmpty:
                guard let count = rest.removeFirst().asInteger, 1...Int64.max / 16 ~= count else {
                    throw CommandError("COUNT must be > 0")
                }
                limit = Int(count)
            default: throw CommandError.syntax
            }
        }
        let group: ConsumerGroup = try .open(arguments[2], at: arguments[1], context)
        let consumer: ConsumerGroup.Consumer = try group.findOrCreateConsumer(arguments[3], context)
        var allowance: DeliveryAllowance = DeliveryAllowance(context)
        limit = min(limit, allowance.remainingEntries)
        let ranks: Range<Int> = try group.pendingRanks(from: cursor ?? .min)
        var (claimed, deleted): ([Reply], [Reply]) = ([], [])
        var (transfers, removals): ([ConsumerGroup.PendingEntry], [ConsumerGroup.PendingEntry]) = ([], [])
        var remainingScanCount: Int = limit * scanFactor
        cursor = nil
        try group.forEachPending(in: ranks) { entry in
            cursor = entry.id
            guard remainingScanCount > 0, claimed.count + deleted.count < limit else { return false }
            remainingScanCount -= 1
            if try !group.stream.contains(entry.id) {
                removals.append(entry)
                deleted.append(.bulk(entry.id.text))
            } else if claim.isIdle(entry) {
                let reply: Reply = try claim.reply(for: entry.id, in: group.stream)
                guard try allowance.admit(reply) else { return false }
                transfers.append(entry)
                claimed.append(reply)
            }
            cursor = nil
            return true
        }
        for entry in removals { try group.remove(entry) }
        for entry in transfers { try claim.transfer(entry.id, from: entry, to: consumer, in: group) }
        try group.recordAttempt(of: consumer, isActive: !claimed.isEmpty, now: context.now)
        try group.stream.save()
        return .array([.bulk((cursor ?? .min).text), .array(claimed), .array(deleted)])
    }

    private func isIdle(_ entry: ConsumerGroup.PendingEntry) -> Bool { entry.idleTime(now: now) >= minimumIdleTime }

    private func reply(for id: StreamID, in stream: EntryStream) throws -> Reply {
        returnsOnlyIDs ? .bulk(id.text) : try stream.entry(id) ?? .nullArray
    }

    private func transfer(
        _ id: StreamID, from old: ConsumerGroup.PendingEntry?, to consumer: ConsumerGroup.Consumer,
        in group: ConsumerGroup
    ) throws {
        let count: UInt64 = deliveryCountOverride ?? (old?.deliveryCount ?? 1) &+ (returnsOnlyIDs ? 0 : 1)
        try group.store(
            ConsumerGroup.PendingEntry(
                id: id, consumerNumber: consumer.number, deliveredAt: deliveredAt, deliveryCount: count),
            replacing: old)
    }
}
