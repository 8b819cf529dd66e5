/// XACK and XPENDING, which acknowledge and list a consumer group's pending entries.
enum PendingCommands {
    static let all: [Command] = [
        Command("xack", -4, .removal, keys: .one, acknowledge),
        Command("xpending", -3, keys: .one) { try $0.count == 3 ? summarize($0, $1) : list($0, $1) },
    ]

    private static func acknowledge(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let stream: EntryStream = try EntryStream(arguments[1], context)
        guard let group = try ConsumerGroup(arguments[2], of: stream) else { return .count(0) }
        var acknowledged: Int = 0
        for argument in arguments[3...] {
            guard let entry = try group.pendingEntry(StreamID(argument)) else { continue }
            try group.remove(entry)
            acknowledged += 1
        }
        try stream.save()
        return .count(acknowledged)
    }

    private static func summarize(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let group: ConsumerGroup = try .open(arguments[2], at: arguments[1], context)
        let ranks: Range<Int> = try group.pendingRanks()
        guard !ranks.isEmpty else { return .array([.count(0), .null, .null, .nullArray]) }
        let firstAndLast: [ConsumerGroup.PendingEntry] =
            try group.pendingEntries(in: ranks.prefix(1)) + group.pendingEntries(in: ranks.suffix(1))
        let owners: [Reply] = try group.consumers().compactMap { consumer in
            let count: Int = try group.pendingRanks(of: consumer).count
            return count == 0 ? nil : .array([.bulk(consumer.name), .text(String(count))])
        }
        return .array([.count(ranks.count)] + firstAndLast.map { .bulk($0.id.text) } + [.array(owners)])
    }

    private static func list(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard 6...9 ~= arguments.count else { throw CommandError.syntax }
        let hasIdleTime: Bool = arguments[3].keyword == "idle"
        let minimumIdleTime: Int64 = hasIdleTime ? try arguments[4].integer() : 0
        let rest: [Bytes] = Array(arguments[(hasIdleTime ? 5 : 3)...])
        guard rest.count >= 3 else { throw CommandError.syntax }
        let limit: Int64 = try rest[2].integer()
        let lower: StreamID = try StreamID(bound: rest[0], isUpper: false)
        let upper: StreamID = try StreamID(bound: rest[1], isUpper: true)
        let group: ConsumerGroup = try .open(arguments[2], at: arguments[1], context)
        let consumer: ConsumerGroup.Consumer? = rest.count > 3 ? try group.consumer(named: rest[3]) : nil
        guard limit > 0, consumer != nil || rest.count == 3 else { return .array([]) }
        var found: [ConsumerGroup.PendingEntry] = []
        try group.forEachPending(in: group.pendingRanks(of: consumer, from: lower, through: upper)) { entry in
            guard entry.idleTime(now: context.now) >= minimumIdleTime else { return true }
            try context.budget.chargeCommandMemory(2 * MemoryLayout<ConsumerGroup.PendingEntry>.stride)
            found.append(entry)
            return found.count < limit
        }
        var reply: AggregateReply = try AggregateReply(.array, count: found.count, context)
        for entry in found {
            try context.budget.spend(Work.edit)
            try reply.append(
                .array([
                    .bulk(entry.id.text), .bulk(try group.name(ofConsumer: entry.consumerNumber)),
                    .integer(entry.idleTime(now: context.now)), .integer(Int64(bitPattern: entry.deliveryCount)),
                ]))
        }
        return reply.reply
    }
}
