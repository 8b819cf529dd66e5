/// The type of a Redis value. The raw values are stored.
package enum ValueType: UInt8, CaseIterable, Sendable {
    case string = 0
    case list = 1
    case set = 2
    case zset = 3
    case hash = 4
    case stream = 5

    /// The name that `TYPE` returns.
    package var name: String { "\(self)" }
}

/// The header of every record that is not a plain string.
package enum Envelope {
    /// The kinds of internal records. The kind of a Redis value is its `ValueType`.
    package enum Kind: UInt8 {
        case page = 16
        case root = 17
        case deduplication = 18
        case reclaim = 19
        case writeSet = 20
    }

    /// The first bytes of the header. No UTF-8 text starts with 0xFF.
    package static let magic: Bytes = [0xFF] + "kvredis".utf8
    private static let format: UInt8 = 1

    package static func header(_ kind: Kind) -> Bytes { header(kind: kind.rawValue) }

    /// Checks the header, and returns a reader that is positioned after it.
    /// - Throws: `MalformedBytes` for another kind or format.
    package static func open(_ bytes: Bytes, as kind: Kind) throws -> ByteReader {
        var reader = try open(bytes)
        guard try reader.byte() == kind.rawValue else { throw MalformedBytes() }
        return reader
    }

    static func header(kind: UInt8) -> Bytes { magic + [format, kind] }
    static func isPresent(in bytes: Bytes) -> Bool { bytes.first == 0xFF && bytes.starts(with: magic) }

    /// Checks the magic bytes and the format, and returns a reader that is positioned at the kind.
    static func open(_ bytes: Bytes) throws -> ByteReader {
        var reader = ByteReader(bytes, offset: magic.count)
        guard isPresent(in: bytes), try reader.byte() == format else { throw MalformedBytes() }
        return reader
    }
}

/// The value of a Redis key: a string, or the head of a collection. A collection is stored as a tree, and its head is
/// the record that holds its counts and the tree's root nodes. The other tree nodes are separate records, called pages.
package struct Entry: Hashable, Sendable {
    package var type: ValueType
    /// The string itself, or the root nodes of a collection's tree.
    package var payload: Bytes
    /// The expiry time in milliseconds since 1970; 0 means never.
    package var expiresAt: UInt64
    /// The number of a collection's elements.
    package var count = 0
    /// The random ID under which a collection's pages are stored; 0 until the collection gets its first page.
    package var treeID: UInt64 = 0
    /// The number of page records that are stored under `treeID`.
    package var pageCount = 0
    /// The due time of the reclaim task that deletes the collection's pages after its expiry; 0 if there is no such
    /// task. The time identifies the task. It cannot be derived from `expiresAt`, because a restore shifts `expiresAt`
    /// slightly.
    var expiryTaskDueAt: UInt64 = 0

    package init(type: ValueType = .string, payload: Bytes, expiresAt: UInt64 = 0) {
        self.type = type
        self.payload = payload
        self.expiresAt = expiresAt
    }

    /// Decodes a record.
    /// - Throws: `MalformedBytes`.
    package init(stored: RecordSet.Value) throws {
        self.init(payload: stored.bytes, expiresAt: stored.expiresAt)
        guard Envelope.isPresent(in: stored.bytes) else { return }
        var reader = try Envelope.open(stored.bytes)
        guard let type = ValueType(rawValue: try reader.byte()) else { throw MalformedBytes() }
        self.type = type
        try reader.skip(reader.length())
        if type != .string {
            count = try reader.count()
            treeID = try reader.varint()
            pageCount = try reader.count()
        }
        if pageCount > 0 { expiryTaskDueAt = try reader.varint() }
        payload = try reader.take(reader.remaining)
    }

    /// Extracts the full Redis key from a record's value. The value contains the key only if the key was too long and
    /// is stored in truncated form.
    package static func fullKey(in stored: Bytes) throws -> Bytes {
        var reader = try Envelope.open(stored)
        try reader.skip(1)
        return try reader.lengthPrefixed()
    }

    /// Encodes the entry as a record.
    /// - Parameter fullKey: the full Redis key, if its stored form is truncated.
    func encoded(fullKey: Bytes?) -> RecordSet.Value {
        if type == .string, fullKey == nil, !Envelope.isPresent(in: payload) {
            return RecordSet.Value(payload, expiresAt: expiresAt)
        }
        var bytes = Envelope.header(kind: type.rawValue)
        bytes.reserveCapacity(payload.count + 48)
        bytes.appendLengthPrefixed(fullKey ?? [])
        if type != .string {
            bytes.appendCount(count)
            bytes.appendVarint(treeID)
            bytes.appendCount(pageCount)
            if pageCount > 0 { bytes.appendVarint(expiryTaskDueAt) }
        }
        bytes += payload
        return RecordSet.Value(bytes, expiresAt: expiresAt)
    }
}
