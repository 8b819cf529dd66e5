import KVHTTP
import KVSystem

/// Reads the entries of one or more concatenated JSON exports: Consul's array, etcd's response with its `kvs` array, or
/// the objects of `kv export`.
struct ExportReader: ImportSource {
    private enum ParserState { case topLevel, array, etcdResponse, etcdEntries }

    private static let etcdFields: Set<String> = ["header", "kvs", "more", "count"]

    private var json: JSONStream
    private let leaseMilliseconds: UInt64?
    private var parserState = ParserState.topLevel
    private var needsComma = false
    private var count = 0
    /// Whether nothing but whitespace has been read.
    private(set) var isBlank: Bool = true

    /// - Parameter leaseMilliseconds: the TTL for keys with an etcd lease.
    init(_ json: JSONStream, leaseMilliseconds: UInt64?) {
        self.json = json
        self.leaseMilliseconds = leaseMilliseconds
    }

    mutating func next() throws -> ImportItem? {
        while true {
            switch parserState {
            case .topLevel:
                guard let first = try json.peek() else { return nil }
                isBlank = false
                guard first == "[" || first == "{" else { throw unknownFormat }
                if first == "{", !Self.etcdFields.contains(try json.peekFieldName()) { return try entry(assuming: .kv) }
                try open(first, first == "[" ? .array : .etcdResponse)
            case .array:
                if try hasElement(before: "]", in: .topLevel) { return try entry(assuming: nil) }
            case .etcdEntries:
                if try hasElement(before: "]", in: .etcdResponse) { return try entry(assuming: .etcd) }
            case .etcdResponse:
                if try hasElement(before: "}", in: .topLevel), let item = try etcdField() { return item }
            }
        }
    }

    private var unknownFormat: CommandFailure {
        json.failure(
            """
            unknown format; expected the uncompressed output of `kv export`, `consul kv export` or \
            `etcdctl get --prefix -w json`. For a kv snapshot, use `kv snapshot restore`
            """)
    }

    private mutating func open(_ bracket: Unicode.Scalar, _ inner: ParserState) throws {
        try json.expect(bracket)
        (parserState, needsComma) = (inner, false)
    }

    private mutating func hasElement(before bracket: Unicode.Scalar, in outer: ParserState) throws -> Bool {
        defer { needsComma = true }
        if try json.accept(bracket) {
            parserState = outer
            return false
        }
        if needsComma { try json.expect(",") }
        return true
    }

    private mutating func etcdField() throws -> ImportItem? {
        let name = String(decoding: try json.value { try $0.string("a field name") }, as: UTF8.self)
        guard Self.etcdFields.contains(name) else { throw unknownFormat }
        try json.expect(":")
        switch name {
        case "kvs": try open("[", .etcdEntries)
        case "more":
            guard try json.value({ try $0.boolean() }) else { break }
            return .failure("the remaining keys: the etcd export is incomplete; run etcdctl without --limit")
        default: _ = try json.value { try $0.skipValue() }
        }
        return nil
    }

    private mutating func entry(assuming format: ExportRecord.Format?) throws -> ImportItem {
        if let first = try json.peek(), first != "{", count == 0 { throw unknownFormat }
        let line = json.line
        let record = try json.value { try ExportRecord(&$0, assuming: format) }
        guard record.hasKey || count > 0 else { throw unknownFormat }
        count += 1
        let leaseExpiry = leaseMilliseconds.map { Clocks.wallMilliseconds() + $0 } ?? 0
        return record.item(number: count, line: line, leaseExpiry: leaseExpiry)
    }
}
