import KVProtocols

/// A record that marks the records under a prefix as garbage, either immediately or when their collection expires. The
/// task is written in the transaction that makes those records garbage. Garbage is never inferred from a missing
/// record, because a restore may not have written that record yet.
struct ReclaimTask: Hashable {
    enum Kind: UInt8 {
        /// The pages of a collection.
        case tree = 0
        /// The keys of a flushed numbered database.
        case databaseSpace = 1
        /// The scripts of a flushed script generation.
        case scripts = 2
        /// The parts of an aborted `WriteSet`.
        case writeSet = 3
    }

    var kind: Kind
    /// The ID of the tree, space, script generation or write set.
    var id: UInt64
    /// When the task is due, in milliseconds since 1970.
    var dueAt: UInt64 = 0
    /// For a tree, the stored key of the collection's head, which refers to the tree. Otherwise empty.
    var headKey: Bytes = []

    init(_ kind: Kind, id: UInt64, dueAt: UInt64 = 0, headKey: Bytes = []) {
        self.kind = kind
        self.id = id
        self.dueAt = dueAt
        self.headKey = headKey
    }

    init(encoded: Bytes) throws {
        var reader = try Envelope.open(encoded, as: .reclaim)
        guard let kind = Kind(rawValue: try reader.byte()) else { throw MalformedBytes() }
        self.init(kind, id: try reader.varint(), dueAt: try reader.varint(), headKey: try reader.lengthPrefixed())
    }

    var encoded: RecordSet.Value {
        var bytes = Envelope.header(.reclaim) + [kind.rawValue]
        bytes.appendVarint(id)
        bytes.appendVarint(dueAt)
        bytes.appendLengthPrefixed(headKey)
        return RecordSet.Value(bytes)
    }

    func key(in layout: KeyLayout) -> Key {
        let time = String(dueAt, radix: 16)
        let name = "\(String(repeating: "0", count: 16 - time.count))\(time)-\(kind.rawValue)-\(String(id, radix: 16))"
        return Key(unchecked: layout.reclaimTasksPrefix + name.utf8)
    }

    static func dueTime(of key: Key, in layout: KeyLayout) -> UInt64? {
        UInt64(
            String(decoding: key.bytes.dropFirst(layout.reclaimTasksPrefix.count).prefix(16), as: UTF8.self), radix: 16)
    }

    /// The prefix of the records to delete.
    func prefix(in layout: KeyLayout) -> Bytes {
        switch kind {
        case .tree: layout.pagesPrefix(of: id)
        case .databaseSpace: layout.spacePrefix(id)
        case .scripts: layout.scriptsPrefix(generation: id)
        case .writeSet: layout.writeSetPrefix(id)
        }
    }
}
