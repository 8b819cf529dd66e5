/// A consumer group of an open stream. Changes are made in the stream's `GroupTree`, and persist once the stream is
/// saved.
final class ConsumerGroup {
    /// A consumer of the group. Times are in milliseconds since 1970.
    struct Consumer {
        let name: Bytes
        let number: Int
        /// When the consumer last tried to read or claim entries.
        var seenAt: UInt64
        /// When the consumer last received an entry; 0 for never.
        var activeAt: UInt64 = 0
    }

    /// A stream entry that was delivered to a consumer and is not acknowledged yet.
    struct PendingEntry {
        let id: StreamID
        /// The number of the consumer that owns the entry.
        var consumerNumber: Int
        var deliveredAt: UInt64
        var deliveryCount: UInt64

        func idleTime(now: UInt64) -> Int64 { Int64(clamping: now - min(deliveredAt, now)) }
    }

    /// The minimum time between updates of a consumer's `seenAt` by attempts that find no entries. It keeps polling
    /// from causing constant durable writes.
    private static let seenUpdateIntervalMilliseconds: UInt64 = 1_000

    let stream: EntryStream
    let name: Bytes
    let number: Int
    private(set) var lastDeliveredID: StreamID = .min
    /// The number of entries that the group has read, from which its lag is computed; `nil` if unknown.
    private(set) var entriesRead: Int64?
    private var consumerNames: [Int: Bytes] = [:]

    private var groupTree: GroupTree { stream.groupTree }
    private var tree: Tree { groupTree.tree }

    /// Opens an existing group. Returns `nil` if the stream has no such group.
    convenience init?(_ name: Bytes, of stream: EntryStream) throws {
        guard let stored = try stream.groupTree.tree.get(GroupTree.groupNamePrefix + name) else { return nil }
        try self.init(name, stored: stored, of: stream)
    }

    /// Creates a group, which is not stored until `setPosition` is called.
    init(creating name: Bytes, of stream: EntryStream) throws {
        try stream.groupTree.tree.store.keyspace.checkValueLength(name.count)
        self.stream = stream
        self.name = name
        number = stream.allocateNumber()
    }

    private init(_ name: Bytes, stored: Bytes, of stream: EntryStream) throws {
        let fields: (number: Int, lastID: StreamID, readPlusOne: UInt64) = try stream.groupTree.tree.store.decode(
            stored
        ) {
            (try $0.count(), try StreamID(&$0), try $0.varint())
        }
        self.stream = stream
        self.name = name
        number = fields.number
        lastDeliveredID = fields.lastID
        entriesRead = fields.readPlusOne == 0 ? nil : Int64(bitPattern: fields.readPlusOne - 1)
    }

    /// The stream's groups, sorted by name.
    static func all(of stream: EntryStream) throws -> [ConsumerGroup] {
        try stream.groupTree.tree.items(in: stream.groupTree.ranks(under: GroupTree.groupNamePrefix)).map {
            try ConsumerGroup(Array($0.key.dropFirst()), stored: $0.value, of: stream)
        }
    }

    /// The ranks of the stream's entries that the group has not delivered.
    func undeliveredRanks() throws -> Range<Int> {
        try lastDeliveredID.next.map { try stream.ranks(from: $0, through: .max) } ?? 0..<0
    }

    /// Stores the group with this last delivered ID and this count of entries read.
    func setPosition(to id: StreamID, entriesRead: Int64?) throws {
        (lastDeliveredID, self.entriesRead) = (id, entriesRead)
        var value: Bytes = []
        value.appendCount(number)
        value += id.stored
        value.appendVarint(entriesRead.map { UInt64(bitPattern: $0) &+ 1 } ?? 0)
        try put(GroupTree.groupNamePrefix + name, value)
    }

    /// Removes the group in O(log n). Its consumers and pending entries become unreachable, because their keys begin
    /// with the group's number. They are removed incrementally.
    func destroy() throws {
        try tree.remove(GroupTree.groupNamePrefix + name)
        stream.discardItems(ofGroup: number)
    }

    // MARK: Consumers

    func consumerCount() throws -> Int { try groupTree.ranks(under: prefix(.consumer)).count }

    func consumer(named name: Bytes) throws -> Consumer? {
        try tree.get(prefix(.consumer) + name).map { try decodeConsumer(name, stored: $0) }
    }

    /// The group's consumers, sorted by name.
    func consumers() throws -> [Consumer] {
        let prefix: Bytes = prefix(.consumer)
        return try tree.items(in: groupTree.ranks(under: prefix)).map {
            try decodeConsumer(Array($0.key.dropFirst(prefix.count)), stored: $0.value)
        }
    }

    func name(ofConsumer number: Int) throws -> Bytes {
        if let name = consumerNames[number] { return name }
        guard let name = try tree.get(prefix(.consumerName, number)) else { throw tree.store.corruptionError }
        try tree.store.budget.chargeCommandMemory(element: name)
        consumerNames[number] = name
        return name
    }

    /// Returns the consumer, and creates it if it does not exist.
    func findOrCreateConsumer(_ name: Bytes, _ context: CommandContext) throws -> Consumer {
        if let consumer = try consumer(named: name) { return consumer }
        try tree.store.keyspace.checkValueLength(name.count)
        let consumer: Consumer = Consumer(name: name, number: stream.allocateNumber(), seenAt: context.now)
        try put(prefix(.consumerName, consumer.number), name)
        try store(consumer)
        context.notify(.stream, "xgroup-createconsumer", stream.key)
        return consumer
    }

    /// Records that the consumer has tried to read or claim.
    /// - Parameter isActive: whether an entry became pending for the consumer.
    func recordAttempt(of consumer: Consumer, isActive: Bool, now: UInt64) throws {
        // On a full disk, do not write only to update `seenAt`, because that write would make the command fail.
        let isSeenUpdateDue: Bool =
            now - min(consumer.seenAt, now) >= Self.seenUpdateIntervalMilliseconds
            && !tree.store.keyspace.isFullDiskMode
        guard isActive || isSeenUpdateDue || stream.isChanged else { return }
        var consumer: Consumer = consumer
        consumer.seenAt = now
        if isActive { consumer.activeAt = now }
        try store(consumer)
    }

    /// Removes the consumer and its pending entries. Returns the number of those entries.
    func remove(_ consumer: Consumer) throws -> Int {
        let owned: [TreeItem] = try tree.items(in: pendingRanks(of: consumer), .keys)
        for item in owned { try tree.remove(prefix(.pending) + id(in: item.key).stored) }
        try tree.removeInPlace(pendingRanks(of: consumer))
        try tree.remove(prefix(.consumerName, consumer.number))
        try tree.remove(prefix(.consumer) + consumer.name)
        stream.markChanged()
        return owned.count
    }

    private func decodeConsumer(_ name: Bytes, stored: Bytes) throws -> Consumer {
        try tree.store.decode(stored) {
            Consumer(name: name, number: try $0.count(), seenAt: try $0.varint(), activeAt: try $0.varint())
        }
    }

    private func store(_ consumer: Consumer) throws {
        var value: Bytes = []
        value.appendCount(consumer.number)
        value.appendVarint(consumer.seenAt)
        value.appendVarint(consumer.activeAt)
        try put(prefix(.consumer) + consumer.name, value)
    }

    // MARK: Pending entries

    /// Returns the tree positions of the group's pending entries, or only those of `consumer`. The positions are valid
    /// until the next change.
    func pendingRanks(of consumer: Consumer? = nil, from lower: StreamID = .min, through upper: StreamID = .max) throws
        -> Range<Int>
    {
        try groupTree.ranks(
            under: consumer.map { prefix(.pendingByConsumer, $0.number) } ?? prefix(.pending), from: lower,
            through: upper)
    }

    /// Visits pending entries until `body` returns false. `body` must not change the stream.
    /// - Parameter ranks: a subrange of a result of `pendingRanks`.
    func forEachPending(in ranks: Range<Int>, _ body: (PendingEntry) throws -> Bool) throws {
        try tree.forEach(in: ranks) { item in
            let id: StreamID = try id(in: item.key)
            // Items in the per-consumer index have no value, so look up the entry in the group's pending items.
            guard let entry = try item.value.isEmpty ? pendingEntry(id) : decodePendingEntry(id, stored: item.value)
            else {
                throw tree.store.corruptionError
            }
            return try body(entry)
        }
    }

    func pendingEntries(in ranks: Range<Int>) throws -> [PendingEntry] {
        try tree.store.budget.chargeCommandMemory(ranks.count * 2 * MemoryLayout<PendingEntry>.stride)
        var found: [PendingEntry] = []
        try forEachPending(in: ranks) {
            found.append($0)
            return true
        }
        return found
    }

    func pendingEntry(_ id: StreamID) throws -> PendingEntry? {
        try tree.get(prefix(.pending) + id.stored).map { try decodePendingEntry(id, stored: $0) }
    }

    /// Adds or updates a pending entry.
    /// - Parameter old: the current state of the same entry, if it is already pending.
    func store(_ entry: PendingEntry, replacing old: PendingEntry?) throws {
        let id: Bytes = entry.id.stored
        if old?.consumerNumber != entry.consumerNumber {
            if let old { try tree.remove(prefix(.pendingByConsumer, old.consumerNumber) + id) }
            try tree.insertIfAbsent(prefix(.pendingByConsumer, entry.consumerNumber) + id)
        }
        var value: Bytes = []
        value.appendCount(entry.consumerNumber)
        value.appendVarint(entry.deliveredAt)
        value.appendVarint(entry.deliveryCount)
        try put(prefix(.pending) + id, value)
    }

    func remove(_ entry: PendingEntry) throws {
        try tree.remove(prefix(.pending) + entry.id.stored)
        try tree.remove(prefix(.pendingByConsumer, entry.consumerNumber) + entry.id.stored)
        stream.markChanged()
    }

    private func decodePendingEntry(_ id: StreamID, stored: Bytes) throws -> PendingEntry {
        try tree.store.decode(stored) {
            PendingEntry(
                id: id, consumerNumber: try $0.count(), deliveredAt: try $0.varint(), deliveryCount: try $0.varint())
        }
    }

    // MARK: Items

    private func prefix(_ kind: GroupTree.Kind, _ consumer: Int? = nil) -> Bytes {
        GroupTree.prefix(group: number, kind, consumer: consumer)
    }

    /// Returns the entry ID at the end of a pending entry's key.
    private func id(in key: Bytes) throws -> StreamID {
        try tree.store.decode(key, after: max(key.count - 16, 0)) { try StreamID(&$0) }
    }

    private func put(_ key: Bytes, _ value: Bytes) throws {
        try tree.upsert(key, value)
        stream.markChanged()
    }
}

extension ConsumerGroup {
    /// Opens an existing group.
    /// - Parameter errorSuffix: appended to the error message about a missing key or group.
    static func open(_ name: Bytes, at key: Bytes, _ context: CommandContext, errorSuffix: String = "") throws
        -> ConsumerGroup
    {
        guard let group = try ConsumerGroup(name, of: EntryStream(key, context)) else {
            throw CommandError(
                code: "NOGROUP", "No such key '\(key.excerpt)' or consumer group '\(name.excerpt)'" + errorSuffix)
        }
        return group
    }

    /// Opens an existing group for a subcommand, which has already checked that the key exists.
    static func open(_ name: Bytes, of stream: EntryStream) throws -> ConsumerGroup {
        guard let group = try ConsumerGroup(name, of: stream) else {
            throw CommandError(
                code: "NOGROUP", "No such consumer group '\(name.excerpt)' for key name '\(stream.key.excerpt)'")
        }
        return group
    }
}
