import KVProtocols

/// A Redis stream that a command has opened. A missing key is treated as an empty stream. Unlike other collections, a
/// stream can also exist while it is empty.
///
/// A stream is stored as up to two trees: one for its entries, and one for its consumer groups. The first tree maps
/// `StreamID.stored` to the entry: the number of fields and values together (varint), and then each of them with a
/// length prefix. This format is permanent. See also `StreamMetadata` and `GroupTree`.
final class EntryStream {
    /// Once a request has written this many records, `save` stops removing the leftover items of destroyed groups, so
    /// that this cleanup cannot make the request fail.
    private static let sweepWriteLimit: Int = 100

    let key: Bytes
    let exists: Bool
    private(set) var metadata: StreamMetadata
    private(set) var isChanged = false
    private let collection: TreeCollection
    private let keyspace: Keyspace

    /// Opens the stream at `key`.
    /// - Throws: `CommandError.wrongType` if the key has another type.
    convenience init(_ key: Bytes, _ context: CommandContext) throws {
        let stored = try TreeCollection.open(key, as: .stream, context)
        try self.init(key, stored ?? TreeCollection(replacing: key, as: .stream, context), exists: stored != nil)
    }

    init(_ key: Bytes, _ collection: TreeCollection, exists: Bool = true) throws {
        self.key = key
        self.collection = collection
        self.exists = exists
        keyspace = collection.store.keyspace
        metadata =
            try exists
            ? collection.store.decode(collection.metadata) { try StreamMetadata(&$0, count: collection.count) }
            : StreamMetadata()
    }

    private var tree: Tree { collection.tree() }

    /// The stream's consumer groups. Call `markChanged` after changing them.
    var groupTree: GroupTree { GroupTree(tree: collection.tree(1)) }
    var count: Int { collection.count }
    var pageCount: Int { collection.store.pageCount }
    var lastID: StreamID { metadata.lastID }

    func contains(_ id: StreamID) throws -> Bool { try tree.contains(id.stored) }

    func id(at rank: Int) throws -> StreamID {
        try collection.store.decode(tree.item(at: rank, .keys).key) { try StreamID(&$0) }
    }

    func count(below id: StreamID) throws -> Int { try tree.search(id.stored).rank }

    func ranks(from lower: StreamID, through upper: StreamID) throws -> Range<Int> {
        let (start, end) = (try count(below: lower), try upper.next.map(count(below:)) ?? count)
        return start < end ? start..<end : 0..<0
    }

    /// Visits the stored size of each entry, until `body` returns false.
    func forEachSize(in ranks: Range<Int>, _ body: (Int) -> Bool) throws {
        try tree.forEach(in: ranks, .values) { body($0.value.count) }
    }

    /// An array reply that has, for each entry, its ID and an array of its fields and values.
    func reply(in ranks: Range<Int>, reversed: Bool = false, _ context: CommandContext) throws -> Reply {
        var reply = try AggregateReply(.array, count: ranks.clamped(to: tree.ranks).count, context)
        try forEachEntry(in: ranks, reversed: reversed) { _, entry in
            try reply.append(entry)
            return true
        }
        return reply.reply
    }

    /// Visits the ID and the reply of each entry, until `body` returns false.
    func forEachEntry(in ranks: Range<Int>, reversed: Bool = false, _ body: (StreamID, Reply) throws -> Bool) throws {
        try tree.forEach(in: ranks, reversed: reversed) { item in
            guard let id = try? StreamID(stored: item.key) else { throw CommandError.corrupt(key) }
            return try body(id, reply(id, stored: item.value))
        }
    }

    func entry(_ id: StreamID) throws -> Reply? { try tree.get(id.stored).map { try reply(id, stored: $0) } }

    private func reply(_ id: StreamID, stored: Bytes) throws -> Reply {
        var reader = ByteReader(stored)
        var countReader = reader
        try keyspace.budget.spend(Work.edit + 2 * Work.perValue * ((try? countReader.length()) ?? 0))
        guard let fields = try? reader.list({ try $0.lengthPrefixed() }) else { throw CommandError.corrupt(key) }
        return .array([.bulk(id.text), .array(fields.map(Reply.bulk))])
    }

    /// Appends an entry.
    /// - Parameters:
    ///   - id: greater than `lastID`.
    ///   - fields: alternating fields and values. The limit on an element's length applies to their total.
    func append(_ id: StreamID, fields: ArraySlice<Bytes>) throws {
        var value = Bytes()
        value.appendCount(fields.count)
        for field in fields {
            try keyspace.checkValueLength(value.count + field.count)
            value.appendLengthPrefixed(field)
        }
        try tree.append(id.stored, value)
        (metadata.lastID, metadata.entriesAdded, isChanged) = (id, metadata.entriesAdded &+ 1, true)
    }

    /// Removes the entry, and returns whether it existed.
    func remove(_ id: StreamID) throws -> Bool {
        guard try tree.remove(id.stored) else { return false }
        (metadata.maxDeletedID, isChanged) = (max(metadata.maxDeletedID, id), true)
        return true
    }

    func removeOldest(_ entryCount: Int) throws {
        guard entryCount > 0 else { return }
        isChanged = true
        // If a rebuild is cheaper than the removal, rebuild both trees here. `Tree` rebuilds automatically only if the
        // collection has a single tree.
        guard collection.roots.count > 1, collection.prefersRebuild(removing: entryCount),
            groupTree.tree.count < entryCount
        else { return try tree.remove(ranks: 0..<entryCount) }
        let entries: [TreeItem] = try tree.items(in: entryCount..<max(entryCount, count))
        let groups: [TreeItem] = try groupTree.tree.items(in: groupTree.tree.ranks)
        collection.removeAll()
        try tree.append(contentsOf: entries)
        try groupTree.tree.append(contentsOf: groups)
    }

    /// Sets the last ID and the counters. A `nil` argument leaves that counter unchanged.
    func setLastID(_ id: StreamID, entriesAdded: Int64?, maxDeletedID: StreamID?) {
        (metadata.lastID, isChanged) = (id, true)
        if let entriesAdded { metadata.entriesAdded = entriesAdded }
        if let maxDeletedID { metadata.maxDeletedID = maxDeletedID }
    }

    /// Allocates the number of a new group or consumer.
    func allocateNumber() -> Int {
        (metadata.lastAllocatedNumber, isChanged) = (metadata.lastAllocatedNumber + 1, true)
        return metadata.lastAllocatedNumber
    }

    /// Schedules a destroyed group's consumers and pending entries for removal. Later calls of `save` remove them in
    /// batches.
    func discardItems(ofGroup number: Int) {
        metadata.destroyedGroups.append(number)
        isChanged = true
    }

    func markChanged() { isChanged = true }

    /// Saves the stream only if it changed, so that a no-op does not abort transactions that watch the key.
    func save() throws {
        guard isChanged else { return }
        let records: RecordSet = keyspace.records
        if let group = metadata.destroyedGroups.last,
            records.limits.maximumWrittenRecords - records.remainingWrites < Self.sweepWriteLimit,
            try groupTree.sweep(group: group)
        {
            metadata.destroyedGroups.removeLast()
        }
        collection.metadata = metadata.stored
        try collection.save()
    }
}
