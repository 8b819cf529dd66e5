/// The second B-tree of a stream, which holds all its consumer groups. Using one tree for all groups keeps the stream's
/// main record (its head) as small as a sorted set's, however many groups there are. This format is permanent.
///
/// A group's key is the byte 0 and the group's name. Each group and consumer also gets an internal number. The keys of
/// a group's consumers and pending entries start with the group's number (varint) and a `Kind`.
struct GroupTree {
    enum Kind: UInt8 {
        /// Maps a consumer's name to its number and times.
        case consumer = 0
        /// Maps a consumer's number to its name.
        case consumerName = 1
        /// Maps an entry's ID to its consumer's number, delivery time and delivery count.
        case pending = 2
        /// The index of pending entries by consumer. The key is a consumer's number and an entry's ID. There is no
        /// value.
        case pendingByConsumer = 3
    }

    /// Precedes a group's name in the group's own key.
    static let groupNamePrefix: Bytes = [0]
    /// The maximum number of items that one call of `sweep` removes. Removing an item may delete a separate record. Any
    /// command that changes the stream may sweep, so these deletes must fit that command's limit on written records.
    private static let itemsPerSweep: Int = 1_000

    let tree: Tree

    /// The prefix of the keys of a group's consumers and pending entries. `group` and `consumer` are internal numbers.
    static func prefix(group: Int, _ kind: Kind? = nil, consumer: Int? = nil) -> Bytes {
        var prefix: Bytes = []
        prefix.appendCount(group)
        if let kind { prefix.append(kind.rawValue) }
        if let consumer { prefix.appendCount(consumer) }
        return prefix
    }

    /// Returns the ranks of the items whose keys begin with `prefix`.
    /// - Parameter prefix: must end in a varint or a `Kind`, so that its last byte is below 0x80.
    func ranks(under prefix: Bytes) throws -> Range<Int> { try ranks(from: prefix, to: Self.end(of: prefix)) }

    /// The ranks of the items whose key is `prefix` followed by an ID within the bounds.
    func ranks(under prefix: Bytes, from lower: StreamID, through upper: StreamID) throws -> Range<Int> {
        try ranks(from: prefix + lower.stored, to: upper.next.map { prefix + $0.stored } ?? Self.end(of: prefix))
    }

    /// Removes some items of a destroyed group. Returns true if no items remain.
    func sweep(group: Int) throws -> Bool {
        let ranks: Range<Int> = try ranks(under: Self.prefix(group: group))
        try tree.removeInPlace(ranks.prefix(Self.itemsPerSweep))
        return ranks.count <= Self.itemsPerSweep
    }

    private func ranks(from lower: Bytes, to upper: Bytes) throws -> Range<Int> {
        let (start, end): (Int, Int) = (try tree.search(lower).rank, try tree.search(upper).rank)
        return start < end ? start..<end : 0..<0
    }

    /// The exclusive upper bound of the keys that begin with `prefix`.
    private static func end(of prefix: Bytes) -> Bytes { prefix.dropLast() + prefix.suffix(1).map { $0 &+ 1 } }
}

extension TreeStore {
    /// Parses the bytes after `offset` with `body`, which must consume all of them.
    /// - Throws: `CommandError.corrupt` if `body` fails or leaves bytes unread.
    func decode<Value>(_ bytes: Bytes, after offset: Int = 0, _ body: (inout ByteReader) throws -> Value) throws
        -> Value
    {
        var reader: ByteReader = ByteReader(bytes, offset: offset)
        guard let value = try? body(&reader), reader.remaining == 0 else { throw corruptionError }
        return value
    }
}
