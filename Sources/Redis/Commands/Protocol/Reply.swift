/// A binary string, such as a key, value or argument.
package typealias Bytes = [UInt8]

package enum ProtocolVersion: UInt8, Sendable {
    case resp2 = 2
    case resp3 = 3
}

/// A reply in RESP3's types. `write(to:as:)` converts it for RESP2 clients.
package enum Reply: Hashable, Sendable {
    case status(Bytes)
    /// An error. Its text starts with the error code, such as `ERR`.
    case error(Bytes)
    case integer(Int64)
    case bulk(Bytes)
    /// A null, which RESP2 encodes as a null bulk string.
    case null
    /// A null, which RESP2 encodes as a null array.
    case nullArray
    case array([Reply])
    /// Alternating keys and values.
    case map([Reply])
    case set([Reply])
    /// Alternating members and scores: a flat array in RESP2, and an array of pairs in RESP3.
    case pairs([Reply])
    case double(Double)
    case boolean(Bool)
    case bigNumber(Bytes)
    /// A verbatim string. The format has three bytes, such as `txt`.
    case verbatim(format: Bytes, Bytes)
    case push([Reply])
    /// A reply that is already encoded for the client's protocol version. See `AggregateReply`.
    case encoded(Bytes)

    package static let ok = Reply.status(Array("OK".utf8))

    package static func count(_ number: Int) -> Reply { .integer(Int64(number)) }
    /// A bulk string.
    package static func text(_ text: String) -> Reply { .bulk(Array(text.utf8)) }
    /// A simple string, which is the case `status`.
    package static func simple(_ text: String) -> Reply { .status(Array(text.utf8)) }
    /// An error reply. The text must start with the error code, such as `ERR`.
    package static func failure(_ text: String) -> Reply { .error(Array(text.utf8)) }
    package static func optional(_ value: Bytes?) -> Reply { value.map(Reply.bulk) ?? .null }

    /// The number of values including nested values, and the total bytes of their contents.
    var size: (values: Int, bytes: Int) {
        switch self {
        case .status(let bytes), .error(let bytes), .bulk(let bytes), .bigNumber(let bytes), .verbatim(_, let bytes),
            .encoded(let bytes):
            return (1, bytes.count)
        case .integer, .null, .nullArray, .double, .boolean: return (1, 0)
        case .array(let items), .map(let items), .set(let items), .pairs(let items), .push(let items):
            return items.reduce((values: 1, bytes: 0)) { total, item in
                let size = item.size
                return (total.values + size.values, total.bytes + size.bytes)
            }
        }
    }

    package func encoded(as version: ProtocolVersion) -> Bytes {
        if case .encoded(let bytes) = self { return bytes }
        var output = Bytes()
        write(to: &output, as: version)
        return output
    }

    /// Appends the reply's wire encoding to `output`.
    package func write(to output: inout Bytes, as version: ProtocolVersion) {
        let isRESP3 = version == .resp3
        switch self {
        case .encoded(let bytes): output += bytes
        case .status(let text): output.appendLine("+", text)
        case .error(let text): output.appendLine("-", text)
        case .integer(let number): output.appendHeader(":", number)
        case .bulk(let value): output.appendBulk("$", value)
        case .null: output += isRESP3 ? "_\r\n".utf8 : "$-1\r\n".utf8
        case .nullArray: output += isRESP3 ? "_\r\n".utf8 : "*-1\r\n".utf8
        case .array(let items): output.appendAggregate("*", items.count, items, version)
        case .map(let items):
            output.appendAggregate(isRESP3 ? "%" : "*", items.count / (isRESP3 ? 2 : 1), items, version)
        case .set(let items): output.appendAggregate(isRESP3 ? "~" : "*", items.count, items, version)
        case .push(let items): output.appendAggregate(isRESP3 ? ">" : "*", items.count, items, version)
        case .pairs(let items):
            guard isRESP3 else { return output.appendAggregate("*", items.count, items, version) }
            output.appendHeader("*", Int64(items.count / 2))
            for index in stride(from: 1, to: items.count, by: 2) {
                output.appendAggregate("*", 2, [items[index - 1], items[index]], version)
            }
        case .double(let number):
            if isRESP3 {
                output.appendLine(",", Bytes(double: number))
            } else {
                output.appendBulk("$", Bytes(double: number))
            }
        case .boolean(let flag):
            if isRESP3 {
                output += flag ? "#t\r\n".utf8 : "#f\r\n".utf8
            } else {
                output.appendHeader(":", flag ? 1 : 0)
            }
        case .bigNumber(let digits):
            if isRESP3 { output.appendLine("(", digits) } else { output.appendBulk("$", digits) }
        case .verbatim(let format, let text):
            if isRESP3 { output.appendBulk("=", format + ":".utf8 + text) } else { output.appendBulk("$", text) }
        }
    }
}

extension Bytes {
    /// Appends a type marker, a number and CRLF.
    package mutating func appendHeader(_ marker: Unicode.Scalar, _ number: Int64) {
        append(UInt8(ascii: marker))
        appendDecimal(number)
        appendLineEnd()
    }

    private mutating func appendLineEnd() {
        append(0x0D)
        append(0x0A)
    }

    /// Appends a one-line reply. Line breaks become spaces, because they would let quoted user input forge a reply.
    fileprivate mutating func appendLine(_ marker: Unicode.Scalar, _ text: Bytes) {
        append(UInt8(ascii: marker))
        for byte in text { append(byte == 0x0D || byte == 0x0A ? 0x20 : byte) }
        appendLineEnd()
    }

    fileprivate mutating func appendBulk(_ marker: Unicode.Scalar, _ value: Bytes) {
        appendHeader(marker, Int64(value.count))
        append(contentsOf: value)
        appendLineEnd()
    }

    fileprivate mutating func appendAggregate(
        _ marker: Unicode.Scalar, _ count: Int, _ items: [Reply], _ version: ProtocolVersion
    ) {
        appendHeader(marker, Int64(count))
        for item in items { item.write(to: &self, as: version) }
    }
}
