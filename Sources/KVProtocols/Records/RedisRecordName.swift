/// A key or prefix that starts with a hash tag `{NAME}`, as the keys of a Redis database's records do. See
/// docs/maintainers/redis-internals.md for the format. HTTP clients may use such hash tags too, so a key of this form
/// usually does not prove that a database exists.
package struct RedisRecordName: Hashable, Sendable {
    /// The kinds of internal records, by the text that follows `{NAME}` in their keys.
    package enum Section: String, CaseIterable, Sendable {
        /// Records that keep a retried command from being applied twice.
        case deduplication = "!d/"
        /// The B-tree pages that hold the elements of large collections.
        case pages = "!p/"
        /// Reclaim tasks, which make the leader delete records that are no longer needed.
        case tasks = "!r/"
        /// The database's root record, which maps its numbered databases to key prefixes.
        case root = "!root"
        case scripts = "!s/"
        /// The parts of writes that are too large for one transaction.
        case writeSets = "!w/"
    }

    /// The HTTP header with which a request asks, by the value `true`, to write internal records. Its name begins with
    /// `x-` because servers reject unknown headers that begin with `kv-`.
    package static let writeHeader: String = "x-kv-internal"

    private static let maximumNameLength: Int = 32

    /// The database's key prefix, `{NAME}`.
    package let database: String
    private let afterHashTag: ArraySlice<UInt8>

    package init?(_ key: String) {
        guard key.utf8.first == UInt8(ascii: "{") else { return nil }
        self.init(Array(key.utf8))
    }

    package init?(_ key: [UInt8]) {
        guard key.first == UInt8(ascii: "{") else { return nil }
        let name: ArraySlice<UInt8> = key.dropFirst().prefix(while: Self.isDatabaseNameByte)
        guard 1...Self.maximumNameLength ~= name.count,
            key.dropFirst(name.endIndex).first == UInt8(ascii: "}")
        else { return nil }
        database = String(decoding: key[...name.endIndex], as: UTF8.self)
        afterHashTag = key[(name.endIndex + 1)...]
    }

    /// Whether the prefix can match all records of a database: it is empty, a hash tag, or the start of a hash tag.
    package static func mayCoverDatabases(_ prefix: String) -> Bool {
        if let name = RedisRecordName(prefix) { return name.afterHashTag.isEmpty }
        return prefix.isEmpty
            || prefix.utf8.first == UInt8(ascii: "{") && prefix.utf8.dropFirst().allSatisfy(isDatabaseNameByte)
    }

    package var section: Section? {
        guard afterHashTag.first == UInt8(ascii: "!") else { return nil }
        return Section.allCases.first {
            $0 == .root ? afterHashTag.elementsEqual($0.rawValue.utf8) : afterHashTag.starts(with: $0.rawValue.utf8)
        }
    }

    /// Whether the name has the hexadecimal IDs of an internal record, which no application would choose for its own
    /// keys.
    package var isUnmistakablyInternal: Bool {
        let idFieldLengths: [ClosedRange<Int>] =
            switch section {
            case .deduplication: [9...16, 1...4]
            case .pages: [16...16, 1...16]
            case .tasks: [16...16, 1...1, 1...16]
            case .scripts: [1...16, 40...40]
            case .writeSets: [16...16, 1...8, 1...8]
            case .root, nil: []
            }
        guard !idFieldLengths.isEmpty else { return false }
        let idFields: [ArraySlice<UInt8>] = idFields
        return idFields.count == idFieldLengths.count
            && zip(idFields, idFieldLengths).allSatisfy { $1 ~= $0.count && $0.allSatisfy(Self.isHexadecimal) }
    }

    /// The tree ID and page number, if this is the key of a page record, which holds part of a large collection's
    /// B-tree.
    package var page: (tree: UInt64, number: Int)? {
        guard section == .pages, isUnmistakablyInternal else { return nil }
        let texts: [String] = idFields.map { String(decoding: $0, as: UTF8.self) }
        guard let tree = UInt64(texts[0], radix: 16), let number = Int(texts[1], radix: 16) else { return nil }
        return (tree, number)
    }

    /// The prefix of the page records of one tree in this database.
    package func pagePrefix(ofTree tree: UInt64) -> String {
        let digits: String = String(tree, radix: 16)
        return database + Section.pages.rawValue + String(repeating: "0", count: 16 - digits.count) + digits + "/"
    }

    /// The prefix `{NAME}SPACE/`, if the name has the form of a Redis key. A *space* holds the keys of one numbered
    /// database, as chosen with SELECT.
    package var spacePrefix: String? {
        let digits: ArraySlice<UInt8> = afterHashTag.prefix(while: Self.isHexadecimal)
        guard afterHashTag.dropFirst(digits.count).first == UInt8(ascii: "/") else { return nil }
        let text: String = String(decoding: digits, as: UTF8.self)
        return digits.count == 16 || UInt8(text).map({ $0 < 16 }) == true ? "\(database)\(text)/" : nil
    }

    /// Whether the name, used as a prefix, can match internal records but no Redis keys.
    package var selectsInternalRecords: Bool {
        !afterHashTag.isEmpty
            && (section != nil || Section.allCases.contains { $0.rawValue.utf8.starts(with: afterHashTag) })
    }

    /// Whether the name, used as a prefix, can match Redis keys but no internal records.
    package var selectsRedisKeys: Bool {
        spacePrefix != nil || 1...16 ~= afterHashTag.count && afterHashTag.allSatisfy(Self.isHexadecimal)
    }

    private var idFields: [ArraySlice<UInt8>] {
        afterHashTag.dropFirst(3).split(omittingEmptySubsequences: false) {
            $0 == UInt8(ascii: "/") || $0 == UInt8(ascii: "-")
        }
    }

    private static func isHexadecimal(_ byte: UInt8) -> Bool { byte &- 0x30 < 10 || byte &- 0x61 < 6 }

    private static func isDatabaseNameByte(_ byte: UInt8) -> Bool {
        byte &- 0x30 < 10 || byte &- 0x61 < 26 || byte == UInt8(ascii: "_") || byte == UInt8(ascii: "-")
    }
}
