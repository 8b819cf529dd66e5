internal import HTTPTypes
internal import NIOCore

/// Parses request heads from a connection's byte stream, for the fast path. Whatever this parser does not accept is
/// left to the general path, which uses NIO's parser.
///
/// To prevent request smuggling, this parser accepts only syntax that all parsers interpret alike, without the
/// deviations that RFC 9112 lets a server tolerate. A client therefore cannot make this parser and the general parser
/// see different requests in the same bytes.
extension RequestHead {
    /// A complete head.
    struct ParsedHead {
        var head: RequestHead
        /// The length in bytes, including the empty line. A body of `head.contentLength` bytes follows.
        var length: Int
        /// Whether the head needs none of the checks that only the general path makes. For example, it has no `Origin`,
        /// form content type or repeated field.
        var isFastPathEligible: Bool
    }

    /// Thrown when the general parser must decide whether the bytes are a request, and where the request ends.
    struct NeedsGeneralParser: Error {}

    /// Parses the head at the beginning of `buffer`; `nil` while it is incomplete. Costs one pass over the head.
    /// - Throws: `NeedsGeneralParser` for syntax that this parser does not accept, or for more than `maximumFields`
    ///   fields, which the general parser then rejects.
    static func parse(in buffer: ByteBuffer, maximumFields: Int) throws(NeedsGeneralParser) -> ParsedHead? {
        try buffer.withUnsafeReadableBytes { bytes throws(NeedsGeneralParser) in
            var reader = HeadReader(bytes: bytes, remainingFieldCount: maximumFields)
            return try reader.read()
        }
    }
}

private struct HeadReader {
    let bytes: UnsafeRawBufferPointer
    private var position = 0
    private var remainingFieldCount: Int
    private var hasContentLength = false
    private var isFastPathEligible = true

    init(bytes: UnsafeRawBufferPointer, remainingFieldCount: Int) {
        self.bytes = bytes
        self.remainingFieldCount = remainingFieldCount
    }

    mutating func read() throws(RequestHead.NeedsGeneralParser) -> RequestHead.ParsedHead? {
        var headWithoutFields: RequestHead? = try readRequestLine()
        guard var head = headWithoutFields.take() else { return nil }
        while let line = try readLine() {
            if line.isEmpty {
                guard head.host != nil else { throw RequestHead.NeedsGeneralParser() }
                if let id = head.requestID, !RequestIDs.isValid(id) { head.requestID = nil }
                // Leave possible HTML form posts to the general path, which rejects them.
                if head.method == .post, head.contentType ?? "application/json" != "application/json" {
                    isFastPathEligible = false
                }
                return RequestHead.ParsedHead(head: head, length: position, isFastPathEligible: isFastPathEligible)
            }
            remainingFieldCount -= 1
            guard remainingFieldCount >= 0 else { throw RequestHead.NeedsGeneralParser() }
            try readField(line, &head)
        }
        return nil
    }

    /// The next line without its terminator, or `nil` while it is incomplete.
    private mutating func readLine() throws(RequestHead.NeedsGeneralParser) -> Range<Int>? {
        let start = position
        var end = start
        while end < bytes.count {
            if bytes.count - end >= 8 {
                let text = EightBytes(bytes, at: end)
                if text.maskBelow(0x20) | text.maskDELOrNonASCII == 0 {
                    end += 8
                    continue
                }
            }
            let byte = bytes[end]
            if byte < 0x20 || byte >= 0x7F {
                if byte == UInt8(ascii: "\r") { break }
                guard byte == UInt8(ascii: "\t") else { throw RequestHead.NeedsGeneralParser() }
            }
            end += 1
        }
        guard end + 1 < bytes.count else { return nil }
        guard bytes[end + 1] == UInt8(ascii: "\n") else { throw RequestHead.NeedsGeneralParser() }
        position = end + 2
        return start..<end
    }

    private func string(_ range: Range<Int>) -> String {
        String(decoding: UnsafeRawBufferPointer(rebasing: bytes[range]), as: UTF8.self)
    }

    /// Parses `METHOD /target HTTP/1.1`.
    private mutating func readRequestLine() throws(RequestHead.NeedsGeneralParser) -> RequestHead? {
        // Parse the method first, so that bytes that cannot begin a method are rejected before the line is complete.
        let method = try readMethod()
        guard let line = try readLine() else { return nil }
        let version: StaticString = " HTTP/1.1"
        let targetStart = method.length + 1
        let targetEnd = line.upperBound - version.utf8CodeUnitCount
        guard targetStart < targetEnd, bytes[targetStart] == UInt8(ascii: "/"), hasText(targetEnd, version) else {
            throw RequestHead.NeedsGeneralParser()
        }
        var queryStart = targetEnd
        for index in targetStart..<targetEnd {
            let byte = bytes[index]
            guard byte > 0x20 else { throw RequestHead.NeedsGeneralParser() }
            if byte == UInt8(ascii: "?"), queryStart == targetEnd { queryStart = index }
        }
        return RequestHead(
            method.value, path: string(targetStart..<queryStart),
            query: queryStart < targetEnd ? string(queryStart + 1..<targetEnd) : nil)
    }

    private mutating func readMethod() throws(RequestHead.NeedsGeneralParser) -> (
        value: HTTPRequest.Method, length: Int
    ) {
        if hasText(0, "GET ") { return (.get, 3) }
        if hasText(0, "PUT ") { return (.put, 3) }
        if hasText(0, "HEAD ") { return (.head, 4) }
        if hasText(0, "DELETE ") { return (.delete, 6) }
        if hasText(0, "POST ") { return (.post, 4) }
        // The method may still be incomplete. Return GET as a placeholder. The request line is then incomplete too, so
        // the caller waits for more bytes.
        guard bytes.count < 7, bytes.allSatisfy({ UInt8(ascii: "A")...UInt8(ascii: "Z") ~= $0 }) else {
            throw RequestHead.NeedsGeneralParser()
        }
        return (.get, 3)
    }

    /// Whether `text` is at this position.
    private func hasText(_ start: Int, _ text: StaticString) -> Bool {
        let count = text.utf8CodeUnitCount
        guard start >= 0, count <= bytes.count - start else { return false }
        let expected = text.utf8Start
        for offset in 0..<count where bytes[start + offset] != expected[offset] { return false }
        return true
    }

    /// Parses `Name: value`.
    private mutating func readField(_ line: Range<Int>, _ head: inout RequestHead) throws(RequestHead
        .NeedsGeneralParser)
    {
        var colon = line.lowerBound
        while colon < line.upperBound, bytes[colon].isFieldNameCharacter { colon += 1 }
        guard colon > line.lowerBound, colon < line.upperBound, bytes[colon] == UInt8(ascii: ":") else {
            throw RequestHead.NeedsGeneralParser()
        }
        let name = line.lowerBound..<colon
        var value = colon + 1..<line.upperBound
        while let first = value.first, bytes[first].isBlank { value.removeFirst() }
        while let last = value.last, bytes[last].isBlank { value.removeLast() }
        switch name.count {
        case 4 where equalsIgnoringCase(name, "host"):
            guard head.host == nil, !value.isEmpty else { throw RequestHead.NeedsGeneralParser() }
            head.host = string(value)
        case 6 where equalsIgnoringCase(name, "accept"): storeOnce(value, &head.accept)
        case 6 where equalsIgnoringCase(name, "origin"): isFastPathEligible = false
        case 8 where equalsIgnoringCase(name, "if-match"): storeOnce(value, &head.ifMatch)
        case 10 where equalsIgnoringCase(name, "connection"):
            if equalsIgnoringCase(value, "close") {
                head.shouldClose = true
            } else {
                try require(equalsIgnoringCase(value, "keep-alive"))
            }
        case 11 where equalsIgnoringCase(name, "x-kv-client"): storeOnce(value, &head.forwardedClient)
        case 12 where equalsIgnoringCase(name, "content-type"):
            // Most bodies have this type, so avoid allocating a string for it.
            if hasText(value.lowerBound, "application/json"), value.count == 16, head.contentType == nil {
                head.contentType = "application/json"
            } else {
                storeOnce(value, &head.contentType)
            }
        case 12 where equalsIgnoringCase(name, "x-request-id"): storeOnce(value, &head.requestID)
        // The general path rejects requests with these fields.
        case 13 where equalsIgnoringCase(name, "content-range"), 16 where equalsIgnoringCase(name, "content-encoding"):
            isFastPathEligible = false
        case 13 where equalsIgnoringCase(name, "if-none-match"): storeOnce(value, &head.ifNoneMatch)
        case 13 where equalsIgnoringCase(name, "authorization"): storeOnce(value, &head.authorization)
        case 13 where equalsIgnoringCase(name, "x-kv-internal"): storeOnce(value, &head.internalMark)
        case 13 where equalsIgnoringCase(name, "kv-cluster-id"):
            let id = ClusterGuard.parse(bytes[value])
            if id == nil || head.clusterID != nil { isFastPathEligible = false }
            head.clusterID = id
        case 14 where equalsIgnoringCase(name, "content-length"):
            // Accept only one length, of digits without trailing whitespace, because parsers differ in what else they
            // tolerate.
            guard !hasContentLength, value.upperBound == line.upperBound, let length = number(value) else {
                throw RequestHead.NeedsGeneralParser()
            }
            hasContentLength = true
            head.contentLength = length
        case 6 where equalsIgnoringCase(name, "expect"), 7 where equalsIgnoringCase(name, "upgrade"),
            16 where equalsIgnoringCase(name, "proxy-connection"),
            17 where equalsIgnoringCase(name, "transfer-encoding"):
            throw RequestHead.NeedsGeneralParser()
        // `RouteInputs` checks these on the general path.
        case 5 where equalsIgnoringCase(name, "range"), 13 where equalsIgnoringCase(name, "last-event-id"):
            isFastPathEligible = false
        default:
            if equalsIgnoringCase(name.prefix(3), "if-") || equalsIgnoringCase(name.prefix(3), "kv-") {
                isFastPathEligible = false
            }
        }
    }

    private func require(_ condition: Bool) throws(RequestHead.NeedsGeneralParser) {
        if !condition { throw RequestHead.NeedsGeneralParser() }
    }

    /// Stores a field's value. If the field is repeated, leaves the request to the general path instead.
    private mutating func storeOnce(_ value: Range<Int>, _ field: inout String?) {
        if field == nil { field = string(value) } else { isFastPathEligible = false }
    }

    /// Compares the bytes with `expected`, which is in lower case, ignoring the case of ASCII letters.
    private func equalsIgnoringCase(_ range: Range<Int>, _ expected: StaticString) -> Bool {
        guard range.count == expected.utf8CodeUnitCount else { return false }
        let letters = expected.utf8Start
        for offset in 0..<range.count {
            // Setting bit 0x20 lowercases a letter and leaves "-" unchanged. It cannot turn any other byte that a line
            // may contain into a lowercase letter or "-".
            guard bytes[range.lowerBound + offset] | 0x20 == letters[offset] else { return false }
        }
        return true
    }

    /// Parses a decimal number of 1 to 15 digits.
    private func number(_ range: Range<Int>) -> Int? {
        guard (1...15).contains(range.count) else { return nil }
        var result = 0
        for byte in bytes[range] {
            guard UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte else { return nil }
            result = result * 10 + Int(byte - UInt8(ascii: "0"))
        }
        return result
    }
}

extension UInt8 {
    fileprivate var isBlank: Bool { self == UInt8(ascii: " ") || self == UInt8(ascii: "\t") }

    fileprivate var isFieldNameCharacter: Bool {
        switch self {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"):
            true
        default: false
        }
    }
}
