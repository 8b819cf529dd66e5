/// A strict pull parser for JSON (RFC 8259). It builds no tree: the caller specifies the token that it expects next.
/// Duplicate field names, unpaired surrogates, invalid UTF-8, control characters in strings and trailing content are
/// errors. The scanner must not outlive the bytes that it reads.
package struct JSONScanner {
    /// The maximum nesting depth of objects and arrays.
    package static let maximumDepth = 16
    /// The maximum number of fields in one object. No document that this project defines has that many.
    package static let maximumFieldCount = 64

    private let bytes: UnsafeRawBufferPointer
    package private(set) var offset = 0
    private var depth = 0
    /// The field names of the objects that are being read, for detecting duplicates. The first name of each object is
    /// kept in a local variable instead, because most objects have only one field and then need no array.
    private var openFieldNames: [String] = []

    package init(_ bytes: UnsafeRawBufferPointer) {
        self.bytes = bytes
    }

    /// Reads an object. `readField` is called with each field's name, and must read its value.
    package mutating func object(
        _ readField: (String, inout JSONScanner) throws(JSONError) -> Void
    ) throws(JSONError) {
        try beginContainer(UInt8(ascii: "{"), "an object")
        var firstName: String?
        let outerNameCount: Int = openFieldNames.count
        defer { openFieldNames.removeLast(openFieldNames.count - outerNameCount) }
        if !accept(UInt8(ascii: "}")) {
            repeat {
                skipSpace()
                let start = offset
                let name = try text("a field name")
                if firstName == nil {
                    firstName = name
                } else {
                    guard firstName != name, !openFieldNames[outerNameCount...].contains(name) else {
                        throw error("the field \"\(name)\" appears twice", at: start)
                    }
                    guard openFieldNames.count - outerNameCount + 1 < JSONScanner.maximumFieldCount else {
                        throw error("the object has too many fields", at: start)
                    }
                    openFieldNames.append(name)
                }
                try expect(UInt8(ascii: ":"), "':'")
                try readField(name, &self)
            } while accept(UInt8(ascii: ","))
            try expect(UInt8(ascii: "}"), "',' or '}'")
        }
        depth -= 1
    }

    /// Reads an array; `element` reads one element.
    package mutating func array(_ element: (inout JSONScanner) throws(JSONError) -> Void) throws(JSONError) {
        try beginContainer(UInt8(ascii: "["), "an array")
        if !accept(UInt8(ascii: "]")) {
            repeat { try element(&self) } while accept(UInt8(ascii: ","))
            try expect(UInt8(ascii: "]"), "',' or ']'")
        }
        depth -= 1
    }

    /// Reads a string and returns its bytes, which are valid UTF-8.
    /// - Parameter expected: the expected value, as an error message describes it.
    package mutating func string(_ expected: StaticString = "a string") throws(JSONError) -> [UInt8] {
        try expect(UInt8(ascii: "\""), expected)
        let start: Int = offset
        guard let plain = try stringWithoutEscapes() else { return try stringWithEscapes(from: start) }
        return [UInt8](plain)
    }

    /// Like `string`, but returns a `String`, which needs no allocation if it is short.
    package mutating func text(_ expected: StaticString = "a string") throws(JSONError) -> String {
        try expect(UInt8(ascii: "\""), expected)
        let start: Int = offset
        if let plain = try stringWithoutEscapes() { return String(decoding: plain, as: UTF8.self) }
        return String(decoding: try stringWithEscapes(from: start), as: UTF8.self)
    }

    /// Reads the rest of a string. Stops and returns `nil` at the first backslash.
    private mutating func stringWithoutEscapes() throws(JSONError) -> UnsafeRawBufferPointer? {
        let start = offset
        var highBits: UInt64 = 0
        while offset < bytes.count {
            if bytes.count - offset >= 8 {
                let text = EightBytes(bytes, at: offset)
                let special =
                    text.maskBelow(0x20) | text.maskEqual(to: UInt8(ascii: "\""))
                    | text.maskEqual(to: UInt8(ascii: "\\"))
                if special == 0 {
                    highBits |= text.nonASCII
                    offset += 8
                    continue
                }
            }
            let byte = bytes[offset]
            if byte == UInt8(ascii: "\"") {
                let result = UnsafeRawBufferPointer(rebasing: bytes[start..<offset])
                try validateUTF8(result, isASCII: highBits == 0, at: start)
                offset += 1
                return result
            }
            if byte == UInt8(ascii: "\\") { return nil }
            guard byte >= 0x20 else { throw error(.controlCharacter) }
            highBits |= UInt64(byte & 0x80)
            offset += 1
        }
        throw error(.unterminatedString)
    }

    /// Reads a number without fraction or exponent that fits into 64 bits.
    package mutating func integer() throws(JSONError) -> Int64 {
        let start = try startOfNumber()
        let text = try readNumberText()
        guard let value = Int64(text) else { throw error("expected a 64-bit integer", at: start) }
        return value
    }

    /// Reads any number.
    package mutating func double() throws(JSONError) -> Double {
        let start = try startOfNumber()
        guard let value = Double(try readNumberText()), value.isFinite else {
            throw error("the number is too large", at: start)
        }
        return value
    }

    /// Reads any number and returns it as it is written.
    package mutating func numberText() throws(JSONError) -> String {
        _ = try startOfNumber()
        return try readNumberText()
    }

    /// Reads `true` or `false`.
    package mutating func boolean() throws(JSONError) -> Bool {
        skipSpace()
        if accept(word: "true") { return true }
        guard accept(word: "false") else { throw error("expected true or false") }
        return false
    }

    /// Reads `null` if it is next.
    package mutating func acceptNull() -> Bool {
        skipSpace()
        return accept(word: "null")
    }

    /// Skips white space and returns the next byte without consuming it; `nil` at the end.
    package mutating func peek() -> UInt8? {
        skipSpace()
        return offset < bytes.count ? bytes[offset] : nil
    }

    /// Reads `byte` if it is next. A caller that reads brackets this way must enforce a limit on the nesting depth.
    package mutating func accept(_ byte: UInt8) -> Bool {
        skipSpace()
        guard offset < bytes.count, bytes[offset] == byte else { return false }
        offset += 1
        return true
    }

    /// Skips any value and returns the range of its bytes.
    package mutating func skipValue() throws(JSONError) -> Range<Int> {
        skipSpace()
        let start = offset
        guard offset < bytes.count else { throw error("unexpected end of input; expected a value") }
        switch bytes[offset] {
        case UInt8(ascii: "{"): try object { (_, json) throws(JSONError) in _ = try json.skipValue() }
        case UInt8(ascii: "["): try array { (json) throws(JSONError) in _ = try json.skipValue() }
        case UInt8(ascii: "\""): _ = try string()
        case UInt8(ascii: "t"): try expectWord("true")
        case UInt8(ascii: "f"): try expectWord("false")
        case UInt8(ascii: "n"): try expectWord("null")
        default: _ = try double()
        }
        return start..<offset
    }

    /// Checks that only white space follows.
    package mutating func finish() throws(JSONError) {
        skipSpace()
        guard offset == bytes.count else { throw error("unexpected text after the JSON document") }
    }

    /// Returns an error at `position`, or at the current position. Takes O(position) time, because it counts lines.
    package func error(_ message: String, at position: Int? = nil) -> JSONError {
        let position = min(position ?? offset, bytes.count)
        var line = 1
        var column = 1
        for byte in bytes[..<position] {
            if byte == 0x0A {
                line += 1
                column = 1
            } else {
                column += 1
            }
        }
        return JSONError(message: message, offset: position, line: line, column: column)
    }

    private func error(_ syntax: JSONError.SyntaxError, at position: Int? = nil) -> JSONError {
        var result = error(syntax.message, at: position)
        result.syntaxError = syntax
        return result
    }

    private mutating func skipSpace() {
        while offset < bytes.count {
            switch bytes[offset] {
            case 0x20, 0x09, 0x0A, 0x0D: offset += 1
            default: return
            }
        }
    }

    private mutating func expectWord(_ word: StaticString) throws(JSONError) {
        guard accept(word: word) else { throw error("expected a value") }
    }

    private mutating func accept(word: StaticString) -> Bool {
        let count = word.utf8CodeUnitCount
        let expected = UnsafeBufferPointer(start: word.utf8Start, count: count)
        guard bytes.count - offset >= count, bytes[offset..<offset + count].elementsEqual(expected) else {
            return false
        }
        offset += count
        return true
    }

    private mutating func expect(_ byte: UInt8, _ expected: StaticString) throws(JSONError) {
        guard accept(byte) else {
            throw error(
                offset == bytes.count ? "unexpected end of input; expected \(expected)" : "expected \(expected)")
        }
    }

    private mutating func beginContainer(_ byte: UInt8, _ expected: StaticString) throws(JSONError) {
        try expect(byte, expected)
        depth += 1
        guard depth <= JSONScanner.maximumDepth else {
            throw error("the document is nested more than \(JSONScanner.maximumDepth) levels deep")
        }
    }

    private func validateUTF8(_ text: some Sequence<UInt8>, isASCII: Bool, at start: Int) throws(JSONError) {
        guard !isASCII, String(validating: text, as: UTF8.self) == nil else { return }
        throw error("the string is not valid UTF-8", at: start)
    }
}

// MARK: - Numbers

extension JSONScanner {
    private mutating func startOfNumber() throws(JSONError) -> Int {
        skipSpace()
        guard offset < bytes.count, bytes[offset] == UInt8(ascii: "-") || isDigit(offset) else {
            throw error("expected a number")
        }
        return offset
    }

    /// Reads the text of a number in the syntax of RFC 8259.
    private mutating func readNumberText() throws(JSONError) -> String {
        let start = offset
        if bytes[offset] == UInt8(ascii: "-") { offset += 1 }
        if offset < bytes.count, bytes[offset] == UInt8(ascii: "0") {
            offset += 1
            guard !isDigit(offset) else { throw error(.leadingZero, at: start) }
        } else {
            try skipDigits()
        }
        if offset < bytes.count, bytes[offset] == UInt8(ascii: ".") {
            offset += 1
            try skipDigits()
        }
        if offset < bytes.count, bytes[offset] | 0x20 == UInt8(ascii: "e") {
            offset += 1
            if offset < bytes.count, bytes[offset] == UInt8(ascii: "+") || bytes[offset] == UInt8(ascii: "-") {
                offset += 1
            }
            try skipDigits()
        }
        return String(decoding: bytes[start..<offset], as: UTF8.self)
    }

    private mutating func skipDigits() throws(JSONError) {
        guard isDigit(offset) else { throw error(.missingDigit) }
        while isDigit(offset) { offset += 1 }
    }

    private func isDigit(_ index: Int) -> Bool {
        index < bytes.count && bytes[index] >= UInt8(ascii: "0") && bytes[index] <= UInt8(ascii: "9")
    }
}

// MARK: - Escapes

extension JSONScanner {
    /// Reads the rest of a string that began at `start`, continuing at its first backslash.
    private mutating func stringWithEscapes(from start: Int) throws(JSONError) -> [UInt8] {
        var result = [UInt8](bytes[start..<offset])
        var highBits: UInt8 = 0
        for byte in result { highBits |= byte }
        while offset < bytes.count {
            let byte = bytes[offset]
            offset += 1
            switch byte {
            case UInt8(ascii: "\""):
                try validateUTF8(result, isASCII: highBits < 0x80, at: start)
                return result
            case UInt8(ascii: "\\"):
                try decodeEscape(into: &result)
            case 0..<0x20:
                throw error(.controlCharacter, at: offset - 1)
            default:
                highBits |= byte
                result.append(byte)
            }
        }
        throw error(.unterminatedString)
    }

    private mutating func decodeEscape(into result: inout [UInt8]) throws(JSONError) {
        guard offset < bytes.count else { throw error(.unterminatedEscape) }
        let letter = bytes[offset]
        offset += 1
        switch letter {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): result.append(letter)
        case UInt8(ascii: "b"): result.append(0x08)
        case UInt8(ascii: "f"): result.append(0x0C)
        case UInt8(ascii: "n"): result.append(0x0A)
        case UInt8(ascii: "r"): result.append(0x0D)
        case UInt8(ascii: "t"): result.append(0x09)
        case UInt8(ascii: "u"): try decodeUnicodeEscape(into: &result)
        default: throw error(.unknownEscape, at: offset - 2)
        }
    }

    private mutating func decodeUnicodeEscape(into result: inout [UInt8]) throws(JSONError) {
        let start = offset - 2
        var scalar = UInt32(try readFourHexDigits())
        if scalar & 0xFC00 == 0xD800 {
            guard bytes.count - offset >= 2, bytes[offset] == UInt8(ascii: "\\"),
                bytes[offset + 1] == UInt8(ascii: "u")
            else { throw error(.unpairedSurrogate, at: start) }
            offset += 2
            let low = UInt32(try readFourHexDigits())
            guard low & 0xFC00 == 0xDC00 else { throw error(.unpairedSurrogate, at: start) }
            scalar = 0x10000 + (scalar & 0x3FF) << 10 + (low & 0x3FF)
        }
        guard let character = Unicode.Scalar(scalar) else {
            throw error(.unpairedSurrogate, at: start)
        }
        result.append(contentsOf: UTF8.encode(character).map { Array($0) } ?? [])
    }

    private mutating func readFourHexDigits() throws(JSONError) -> UInt16 {
        guard bytes.count - offset >= 4 else { throw error(.missingHexDigit) }
        var value: UInt16 = 0
        for _ in 0..<4 {
            guard let digit = hexadecimalValue(bytes[offset]) else {
                throw error(.missingHexDigit)
            }
            value = value << 4 | UInt16(digit)
            offset += 1
        }
        return value
    }
}
