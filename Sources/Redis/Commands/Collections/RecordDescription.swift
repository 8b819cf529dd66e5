import KVProtocols

/// A human-readable description of a Redis database's stored record, for the web console and `kv`. Its strings may
/// contain control characters.
package struct RecordDescription: Hashable, Sendable {
    package static let maximumElements = 20
    private static let maximumTextBytes = 200
    /// The maximum number of strings in a row: a stream entry's ID and ten fields with their values.
    private static let maximumRowStrings = 21

    /// One line, such as `Redis list, 3 elements`.
    package private(set) var summary: String
    /// The type of the Redis value; `nil` for an internal record.
    package private(set) var type: ValueType?
    package private(set) var count: Int?
    /// The collection's first elements, as far as the supplied pages contain them. Each is a row of a
    /// `CollectionPreview`.
    package private(set) var elements: [[String]] = []
    /// The page to fetch next to get more elements.
    package private(set) var nextPageKey: Key?
    /// Whether the records are inconsistent with each other, for example because the collection changed between reads.
    package private(set) var isInconsistent = false

    /// Describes a record. Returns `nil` for a string that is stored without an `Envelope`, and for a record that does
    /// not belong to a Redis database.
    /// - Parameters:
    ///   - value: the record's value. A prefix of the value is enough for the summary.
    ///   - pages: the records that earlier descriptions requested in `nextPageKey`, with `nil` for records that do not
    ///     exist.
    package init?(key: Bytes, value: Bytes, pages: [Key: Bytes?] = [:]) {
        guard Envelope.isPresent(in: value), key.first == UInt8(ascii: "{"),
            let end = key.firstIndex(of: UInt8(ascii: "}")), let layout = KeyLayout(database: Bytes(key[1..<end]).text)
        else { return nil }
        var kind: UInt8?
        if var reader = try? Envelope.open(value) { kind = try? reader.byte() }
        guard let type = kind.flatMap(ValueType.init) else {
            summary = Self.label(kind.flatMap(Envelope.Kind.init))
            return
        }
        self.type = type
        summary = "Redis " + (type == .zset ? "sorted set" : type.name)
        guard let head = try? Entry(stored: RecordSet.Value(value)) else {
            isInconsistent = true
            return
        }
        guard type != .string else {
            elements = [[Self.displayText(head.payload)]]
            return
        }
        count = head.count
        summary += ", \(head.count) \(Self.noun(type, isPlural: head.count != 1))"
        guard !readElements(Self.maximumElements, of: head, layout, pages) else { return }
        for limit in 1..<Self.maximumElements where !readElements(limit, of: head, layout, pages) { break }
    }

    /// Reads up to `limit` elements into `elements`, and returns whether that succeeded. If a page is missing from
    /// `pages` or is invalid, it leaves `elements` unchanged, and sets `nextPageKey` and `isInconsistent` instead.
    private mutating func readElements(_ limit: Int, of head: Entry, _ layout: KeyLayout, _ pages: [Key: Bytes?])
        -> Bool
    {
        var preview = CollectionPreview(key: [], head: head, layout: layout, limit: limit)
        for (key, value) in pages { preview.supply(value, for: key) }
        switch try? preview.next() {
        case .elements(let rows):
            elements = rows.map {
                $0.prefix(Self.maximumRowStrings).map(Self.displayText)
                    + ($0.count > Self.maximumRowStrings ? ["…"] : [])
            }
            return true
        case .needs(let page): (nextPageKey, isInconsistent) = (page, false)
        case nil: (nextPageKey, isInconsistent) = (nil, true)
        }
        return false
    }

    private static func label(_ kind: Envelope.Kind?) -> String {
        switch kind {
        case .page: "Redis internal record: part of a large collection"
        case .root: "Redis internal record: database directory"
        case .deduplication: "Redis internal record: replies kept for deduplication"
        case .reclaim: "Redis internal record: space to reclaim"
        case .writeSet: "Redis internal record: writes of a large command"
        case nil: "Redis record in an unknown format"
        }
    }

    private static func noun(_ type: ValueType, isPlural: Bool) -> String {
        switch type {
        case .string, .list: isPlural ? "elements" : "element"
        case .set, .zset: isPlural ? "members" : "member"
        case .hash: isPlural ? "fields" : "field"
        case .stream: isPlural ? "entries" : "entry"
        }
    }

    /// Formats the bytes for display, truncated to `maximumTextBytes`. Binary data is escaped as in redis-cli.
    private static func displayText(_ bytes: Bytes) -> String {
        let isTruncated = bytes.count > maximumTextBytes
        // Truncation may split a UTF-8 character, so try up to three shorter prefixes.
        let prefixes = (0...(isTruncated ? 3 : 0)).lazy.map { Bytes(bytes.prefix(maximumTextBytes - $0)) }
        let text =
            prefixes.first { isUTF8($0) }?.text
            ?? bytes.prefix(maximumTextBytes).map { byte in
                0x20..<0x7F ~= byte
                    ? String(Unicode.Scalar(byte)) : (byte < 16 ? "\\x0" : "\\x") + String(byte, radix: 16)
            }.joined()
        return isTruncated ? text + "…" : text
    }
}
