import KVJSON

/// Reads the entries of one or more concatenated JSON exports: Consul's array, etcd's response with its `kvs` array, or
/// the objects of `kv export`.
struct ExportReader: ImportSource {
    private enum ParserState { case topLevel, array, etcdResponse, etcdEntries }

    private static let etcdFields: Set<String> = ["header", "kvs", "more", "count"]

    private var json: JSONStream
    private let leaseTTLMilliseconds: UInt64?
    private let clock: TransferClock
    private var parserState = ParserState.topLevel
    private var needsComma = false
    private var entryCount = 0
    /// Whether nothing but whitespace has been read.
    private(set) var isBlank: Bool = true
    /// Set only while `rejection` reads the input.
    private var check: ExportCheck?
    /// Whether the current etcd response has its `kvs` field, and a `count` above 0.
    private var response: (hasEntries: Bool, hasCount: Bool) = (false, false)

    /// - Parameter leaseTTLMilliseconds: the TTL for keys with an etcd lease.
    init(_ json: JSONStream, leaseTTLMilliseconds: UInt64?, clock: TransferClock) {
        self.clock = clock
        self.json = json
        self.leaseTTLMilliseconds = leaseTTLMilliseconds
    }

    /// Reads the whole input, and returns why it must not be imported; `nil` if it may be. If the input becomes
    /// unreadable, the result is about the entries before that point.
    consuming func rejection(progress: (_ entryCount: Int) -> Void) -> String? {
        check = ExportCheck(acceptsLeases: leaseTTLMilliseconds != nil)
        do {
            while try nextRecord() != nil { if entryCount.isMultiple(of: 1_000) { progress(entryCount) } }
        } catch {
            // An accepted input is read again, which reports this error.
            return check?.finish().map { _ in TransferError(converting: error).message }
        }
        return check?.finish()
    }

    mutating func next() throws -> ImportItem? {
        guard let (record, line) = try nextRecord() else { return nil }
        let now: UInt64 = clock.milliseconds
        let leaseExpiry = leaseTTLMilliseconds.map { now + $0 } ?? 0
        return record.item(number: entryCount, line: line, leaseExpiry: leaseExpiry, now: now)
    }

    private mutating func nextRecord() throws -> (ExportRecord, line: Int)? {
        while true {
            switch parserState {
            case .topLevel:
                guard let first = try json.peek() else { return nil }
                isBlank = false
                guard first == "[" || first == "{" else { throw unknownFormatError }
                if first == "{", !Self.etcdFields.contains(try json.peekFieldName()) {
                    return try readEntry(assuming: .kv)
                }
                check?.endGroup()
                response = (false, false)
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
                if try advanceToElement(closingBracket: "}", outerState: .topLevel) {
                    try readEtcdField()
                } else if response.hasCount, !response.hasEntries {
                    check?.addCountWithoutEntries()
                }
            }
        }
    }

    private var unknownFormatError: TransferError {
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
            check?.endGroup()
            return false
        }
        if needsComma { try json.expect(",") }
        return true
    }

    private mutating func readEtcdField() throws {
        let name = String(decoding: try json.parseValue { try $0.string("a field name") }, as: UTF8.self)
        guard Self.etcdFields.contains(name) else { throw unknownFormatError }
        try json.expect(":")
        switch name {
        case "kvs":
            response.hasEntries = true
            try enterContainer("[", .etcdEntries)
        case "more": if try json.parseValue({ try $0.boolean() }) { check?.addLimitedResponse() }
        case "count": response.hasCount = try json.parseValue { try $0.double() } > 0
        default: _ = try json.parseValue { try $0.skipValue() }
        }
    }

    private mutating func readEntry(assuming format: ExportRecord.Format?) throws -> (ExportRecord, line: Int) {
        if let first = try json.peek(), first != "{", entryCount == 0 { throw unknownFormatError }
        let line = json.line
        let record = try json.parseValue { try ExportRecord(&$0, assuming: format) }
        guard record.hasKey || entryCount > 0 else { throw unknownFormatError }
        entryCount += 1
        check?.add(record)
        return (record, line)
    }
}
