import KVHTTP
import KVSystem

/// Reads the entries of one or more concatenated JSON exports: Consul's array, etcd's response with its `kvs` array, or
/// the objects of `kv export`.
struct ExportReader: ImportSource {
    private enum ParserState { case topLevel, array, etcdResponse, etcdEntries }

    private static let etcdFields: Set<String> = ["header", "kvs", "more", "count"]

    private var json: JSONStream
    private let leaseTTLMilliseconds: UInt64?
    private var parserState = ParserState.topLevel
    private var needsComma = false
    private var entryCount = 0
    /// Whether nothing but whitespace has been read.
    private(set) var isBlank: Bool = true

    /// - Parameter leaseTTLMilliseconds: the TTL for keys with an etcd lease.
    init(_ json: JSONStream, leaseTTLMilliseconds: UInt64?) {
        self.json = json
        self.leaseTTLMilliseconds = leaseTTLMilliseconds
    }

    mutating func next() throws -> ImportItem? {
        while true {
            switch parserState {
            case .topLevel:
                guard let first = try json.peek() else { return nil }
                isBlank = false
                guard first == "[" || first == "{" else { throw unknownFormatError }
                if first == "{", !Self.etcdFields.contains(try json.peekFieldName()) {
                    return try readEntry(assuming: .kv)
                }
                try enterContainer(first, first == "[" ? .array : .etcdResponse)
            case .array:
                if try advanceToElement(closingBracket: "]", outerState: .topLevel) {
                    return try readEntry(assuming: nil)
                }
            case .etcdEntries:
                if try advanceToElement(closingBracket: "]", outerState: .etcdResponse) {
                    return try readEntry(assuming: .etcd)
                }
            case .etcdResponse:
                if try advanceToElement(closingBracket: "}", outerState: .topLevel), let item = try readEtcdField() {
                    return item
                }
            }
        }
    }

    private var unknownFormatError: CommandFailure {
        json.failure(
            """
            unknown format; expected the uncompressed output of `kv export`, `consul kv export` or \
            `etcdctl get --prefix -w json`. For a kv snapshot, use `kv snapshot restore`
            """)
    }

    private mutating func enterContainer(_ bracket: Unicode.Scalar, _ inner: ParserState) throws {
        try json.expect(bracket)
        (parserState, needsComma) = (inner, false)
    }

    /// Consumes the comma before the next element and returns `true`. At the closing `bracket`, consumes that instead,
    /// switches to the state `outer` and returns `false`.
    private mutating func advanceToElement(closingBracket bracket: Unicode.Scalar, outerState outer: ParserState) throws
        -> Bool
    {
        defer { needsComma = true }
        if try json.accept(bracket) {
            parserState = outer
            return false
        }
        if needsComma { try json.expect(",") }
        return true
    }

    private mutating func readEtcdField() throws -> ImportItem? {
        let name = String(decoding: try json.parseValue { try $0.string("a field name") }, as: UTF8.self)
        guard Self.etcdFields.contains(name) else { throw unknownFormatError }
        try json.expect(":")
        switch name {
        case "kvs": try enterContainer("[", .etcdEntries)
        case "more":
            guard try json.parseValue({ try $0.boolean() }) else { break }
            return .failure("the remaining keys: the etcd export is incomplete; run etcdctl without --limit")
        default: _ = try json.parseValue { try $0.skipValue() }
        }
        return nil
    }

    private mutating func readEntry(assuming format: ExportRecord.Format?) throws -> ImportItem {
        if let first = try json.peek(), first != "{", entryCount == 0 { throw unknownFormatError }
        let line = json.line
        let record = try json.parseValue { try ExportRecord(&$0, assuming: format) }
        guard record.hasKey || entryCount > 0 else { throw unknownFormatError }
        entryCount += 1
        let leaseExpiry = leaseTTLMilliseconds.map { Clocks.wallMilliseconds() + $0 } ?? 0
        return record.item(number: entryCount, line: line, leaseExpiry: leaseExpiry)
    }
}
