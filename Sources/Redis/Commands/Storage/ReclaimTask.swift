import KVProtocols

/// A record that marks the records under a prefix as garbage, either immediately or when their collection expires. The
/// task is written in the transaction that makes those records garbage. Garbage is never inferred from a missing
/// record, because a restore may not have written that record yet.
struct ReclaimTask: Hashable {
    enum Kind: UInt8 {
        case tree = 0
        case space = 1
        case scripts = 2
        case writeSet = 3
    }

    var kind: Kind
    var id: UInt64
    /// When the task is due, in milliseconds since 1970.
    var due: UInt64 = 0
    /// For a tree, the stored key of the collection's head, which refers to the tree. Otherwise empty.
    var owner: Bytes = []

    init(_ kind: Kind, id: UInt64, due: UInt64 = 0, owner: Bytes = []) {
        self.kind = kind
        self.id = id
        self.due = due
        self.owner = owner
    }

    init(stored: Bytes) throws {
        var reader = try Envelope.open(stored, as: .reclaim)
        guard let kind = Kind(rawValue: try reader.byte()) else { throw MalformedBytes() }
        self.init(kind, id: try reader.varint(), due: try reader.varint(), owner: try reader.sized())
    }

    var stored: RecordSet.Value {
        var bytes = Envelope.header(.reclaim) + [kind.rawValue]
        bytes.appendVarint(id)
        bytes.appendVarint(due)
        bytes.appendSized(owner)
        return RecordSet.Value(bytes)
    }

    func key(in layout: KeyLayout) -> Key {
        let time = String(due, radix: 16)
        let name = "\(String(repeating: "0", count: 16 - time.count))\(time)-\(kind.rawValue)-\(String(id, radix: 16))"
        return Key(unchecked: layout.reclaimQueue + name.utf8)
    }

    static func due(of key: Key, in layout: KeyLayout) -> UInt64? {
        UInt64(String(decoding: key.bytes.dropFirst(layout.reclaimQueue.count).prefix(16), as: UTF8.self), radix: 16)
    }

    /// The prefix of the records to delete.
    func prefix(in layout: KeyLayout) -> Bytes {
        switch kind {
        case .tree: layout.pages(of: id)
        case .space: layout.space(id)
        case .scripts: layout.scripts(generation: id)
        case .writeSet: layout.writeSet(id)
        }
    }
}
