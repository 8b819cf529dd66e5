/// An open stream. A missing key is an empty stream, but an empty stream may exist.
///
/// Its one tree maps `StreamID.stored` to the entry: the number of fields and values together (varint), and then each
/// of them (sized). The metadata is the last ID added. This format is permanent.
final class EntryStream {
    let exists: Bool
    /// It survives the removal of its entry, so that IDs never repeat.
    private(set) var lastID = StreamID.min
    private let key: Bytes
    private let collection: TreeCollection
    private let keyspace: Keyspace
    private var isChanged = false

    /// - Throws: `CommandError.wrongType` if the key has another type.
    init(_ key: Bytes, _ context: CommandContext) throws {
        let stored = try TreeCollection.open(key, as: .stream, context)
        (self.key, keyspace, exists) = (key, context.keyspace, stored != nil)
        collection = stored ?? TreeCollection(replacing: key, as: .stream, context)
        do { lastID = exists ? try StreamID(stored: collection.metadata) : .min } catch {
            throw CommandError.corrupt(key)
        }
    }

    private var tree: Tree { collection.tree() }

    var count: Int { collection.count }

    func count(below id: StreamID) throws -> Int { try tree.search(id.stored).rank }

    func ranks(from lower: StreamID, through upper: StreamID) throws -> Range<Int> {
        let (start, end) = (try count(below: lower), try upper.next.map(count(below:)) ?? count)
        return start < end ? start..<end : 0..<0
    }

    /// Visits the stored size of each entry, until `body` returns false.
    func forEachSize(in ranks: Range<Int>, _ body: (Int) -> Bool) throws {
        try tree.forEach(in: ranks, .values) { body($0.value.count) }
    }

    /// Each entry as its ID and an array of its fields and values.
    func reply(in ranks: Range<Int>, reversed: Bool = false, _ context: CommandContext) throws -> Reply {
        var reply = try AggregateReply(.array, count: ranks.clamped(to: tree.ranks).count, context)
        try tree.forEach(in: ranks, reversed: reversed) { item in
            var reader = ByteReader(item.value)
            var header = reader
            try context.budget.spend(Work.edit + 2 * Work.value * ((try? header.length()) ?? 0))
            guard let id = try? StreamID(stored: item.key), let fields = try? reader.list({ try $0.sized() }) else {
                throw CommandError.corrupt(key)
            }
            try reply.append(.array([.bulk(id.text), .array(fields.map(Reply.bulk))]))
            return true
        }
        return reply.reply
    }

    /// - Parameters:
    ///   - id: greater than `lastID`.
    ///   - fields: alternating fields and values. The limit on an element applies to them together.
    func append(_ id: StreamID, fields: ArraySlice<Bytes>) throws {
        var value = Bytes()
        value.appendCount(fields.count)
        for field in fields {
            try keyspace.checkLength(value.count + field.count)
            value.appendSized(field)
        }
        try tree.append(id.stored, value)
        (lastID, collection.metadata, isChanged) = (id, id.stored, true)
    }

    /// Returns whether the entry existed.
    func remove(_ id: StreamID) throws -> Bool {
        guard try tree.remove(id.stored) else { return false }
        isChanged = true
        return true
    }

    func removeOldest(_ number: Int) throws {
        guard number > 0 else { return }
        try tree.remove(ranks: 0..<number)
        isChanged = true
    }

    /// Writes nothing if nothing changed, so that transactions that watch the key are not aborted.
    func save() throws {
        if isChanged { try collection.save() }
    }
}
