internal import KVJSON

/// A JSON parse error and its location.
struct JSONParseError: Error, Hashable {
    var origin: Origin
    var message: String
}

/// Builds a tree from `JSONScanner`'s tokens. Unlike Foundation's decoder, it preserves each value's line and column,
/// and duplicate names. The input is limited to `maximumLength` bytes and `maximumDepth` levels, which also bounds the
/// recursion.
struct JSONReader {
    static let maximumLength = 4 << 20
    static let maximumDepth = 32

    private let bytes: UnsafeRawBufferPointer
    private var json: JSONScanner
    /// The last position computed. Positions are requested in ascending order, so each byte is counted once.
    private var position = (offset: 0, line: 1, column: 1)

    /// Parses a whole JSON text. O(length).
    static func read(_ text: String) throws(JSONParseError) -> JSONNode {
        try Array(text.utf8).withUnsafeBufferPointer { (bytes) throws(JSONParseError) -> JSONNode in
            var reader = JSONReader(UnsafeRawBufferPointer(bytes))
            guard bytes.count <= maximumLength else {
                throw reader.parseError("the input is larger than \(maximumLength >> 20) MiB", at: 0)
            }
            let node = try reader.readValue(depth: 0)
            guard reader.json.peek() == nil else { throw reader.expectationError("the end of the input") }
            return node
        }
    }

    private init(_ bytes: UnsafeRawBufferPointer) {
        self.bytes = bytes
        json = JSONScanner(bytes)
    }

    // MARK: Values

    private mutating func readValue(depth: Int) throws(JSONParseError) -> JSONNode {
        let next = json.peek()
        guard depth < JSONReader.maximumDepth else {
            throw parseError("objects and arrays are nested more than \(JSONReader.maximumDepth) levels deep")
        }
        guard let next else { throw expectationError("a value") }
        let start = origin(at: json.offset)
        let value: JSONNode.Value
        switch next {
        case UInt8(ascii: "{"): value = .object(try readMembers(depth: depth))
        case UInt8(ascii: "["): value = .array(try readElements(depth: depth))
        case UInt8(ascii: "\""): value = .string(try readString())
        case UInt8(ascii: "-"), UInt8(ascii: "0")...UInt8(ascii: "9"): value = try readNumber()
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"): value = try readKeyword()
        default: throw expectationError("a value")
        }
        return JSONNode(value: value, origin: start)
    }

    private mutating func readMembers(depth: Int) throws(JSONParseError) -> [JSONNode.Member] {
        var members: [JSONNode.Member] = []
        if acceptCharacter("{"), acceptCharacter("}") { return members }
        repeat {
            guard json.peek() != UInt8(ascii: "}") else { throw parseError("trailing comma before '}'") }
            guard json.peek() == UInt8(ascii: "\"") else { throw expectationError("a key in double quotes") }
            let start = origin(at: json.offset)
            let name = try readString()
            guard acceptCharacter(":") else { throw expectationError("':' after the key \(quoted(name))") }
            members.append(JSONNode.Member(name: name, origin: start, node: try readValue(depth: depth + 1)))
        } while acceptCharacter(",")
        guard acceptCharacter("}") else { throw expectationError("',' or '}'") }
        return members
    }

    private mutating func readElements(depth: Int) throws(JSONParseError) -> [JSONNode] {
        var elements: [JSONNode] = []
        if acceptCharacter("["), acceptCharacter("]") { return elements }
        repeat {
            guard json.peek() != UInt8(ascii: "]") else { throw parseError("trailing comma before ']'") }
            elements.append(try readValue(depth: depth + 1))
        } while acceptCharacter(",")
        guard acceptCharacter("]") else { throw expectationError("',' or ']'") }
        return elements
    }

    private mutating func readKeyword() throws(JSONParseError) -> JSONNode.Value {
        let letters = bytes[json.offset...].prefix { UInt8(ascii: "a")...UInt8(ascii: "z") ~= $0 | 0x20 }
        let word = String(decoding: letters, as: UTF8.self)
        if word == "null", json.acceptNull() { return .null }
        if word == "true" || word == "false", let value = try? json.boolean() { return .boolean(value) }
        throw parseError("expected a value, found \(quoted(word)); strings need double quotes")
    }

    private mutating func readNumber() throws(JSONParseError) -> JSONNode.Value {
        let start = json.offset
        let text: String
        do { text = try json.numberText() } catch { throw parseError(error, inTokenAt: start) }
        if let integer = Int64(text) { return .integer(integer) }
        guard let number = Double(text), number.isFinite else {
            throw parseError("the number \(quoted(text)) is too large", at: start)
        }
        return .number(number)
    }

    private mutating func readString() throws(JSONParseError) -> String {
        let start = json.offset
        do { return String(decoding: try json.string(), as: UTF8.self) } catch {
            throw parseError(error, inTokenAt: start)
        }
    }

    private mutating func acceptCharacter(_ character: Unicode.Scalar) -> Bool { json.accept(UInt8(ascii: character)) }

    // MARK: Positions and messages

    private mutating func origin(at offset: Int) -> Origin {
        while position.offset < offset {
            if bytes[position.offset] == UInt8(ascii: "\n") {
                position.line += 1
                position.column = 1
            } else if bytes[position.offset] & 0xC0 != 0x80 {
                // UTF-8 continuation bytes do not advance the column.
                position.column += 1
            }
            position.offset += 1
        }
        return .text(line: position.line, column: position.column)
    }

    private mutating func parseError(_ message: String, at offset: Int? = nil) -> JSONParseError {
        JSONParseError(origin: origin(at: offset ?? json.offset), message: message)
    }

    private mutating func expectationError(_ what: String, at offset: Int? = nil) -> JSONParseError {
        parseError("expected \(what), found \(describeCharacter(at: offset ?? json.offset))", at: offset)
    }

    /// Rephrases the scanner's error for a person who edits the file, and points to the character to change.
    private mutating func parseError(_ error: JSONError, inTokenAt start: Int) -> JSONParseError {
        let offset = error.offset
        switch error.syntaxError {
        case .unterminatedString: return parseError("the string that starts here has no closing '\"'", at: start)
        case .unterminatedEscape: return expectationError("an escape after '\\'", at: offset)
        case .controlCharacter where bytes[offset] == UInt8(ascii: "\n"):
            return parseError("a string must end on the line where it starts", at: offset)
        case .controlCharacter: return parseError("unescaped control character in a string", at: offset)
        case .unknownEscape:
            return parseError(
                "invalid escape sequence: '\\' followed by \(describeCharacter(at: offset + 1))", at: offset + 1)
        case .unpairedSurrogate: return parseError("unpaired surrogate in a Unicode escape", at: offset)
        case .missingHexDigit:
            let digits = bytes[offset...].prefix { hexadecimalValue($0) != nil }
            return expectationError("four hexadecimal digits", at: digits.endIndex)
        // The scanner has stopped after the zero, so the error points there by default.
        case .leadingZero: return parseError("a number must not have a leading zero")
        case .missingDigit: return expectationError("a digit", at: offset)
        case nil: return parseError(error.message, at: offset)
        }
    }

    /// Describes the character at `offset`, for the "found …" part of an error message.
    private func describeCharacter(at offset: Int) -> String {
        guard let byte = bytes[offset...].first else { return "the end of the input" }
        if byte == UInt8(ascii: "/") || byte == UInt8(ascii: "#") { return "a comment, which JSON does not allow" }
        return quoted(String(String(decoding: bytes[offset...].prefix(4), as: UTF8.self).prefix(1)))
    }
}
