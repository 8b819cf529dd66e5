import KVProtocols

/// Writes JSON directly as bytes, without an encoder or intermediate values, because responses to `/kv` are on the hot
/// path. The caller specifies the structure, and the writer inserts the commas between fields and elements.
package struct JSONWriter {
    private var bytes: ByteSink
    private var needsComma = false

    /// - Parameter capacity: the expected length in bytes, to avoid reallocations. It is not a limit.
    package init(capacity: Int = 256) {
        bytes = ByteSink(capacity: capacity)
    }

    /// The maximum factor by which JSON escaping can grow a value: a control character takes six bytes.
    package static let maximumExpansion = 6

    /// The number of bytes written so far.
    package var count: Int { bytes.count }

    package mutating func beginObject() { open(UInt8(ascii: "{")) }
    package mutating func endObject() { close(UInt8(ascii: "}")) }
    package mutating func beginArray() { open(UInt8(ascii: "[")) }
    package mutating func endArray() { close(UInt8(ascii: "]")) }

    /// Writes a field's name, which must be ASCII that needs no escaping.
    package mutating func name(_ name: StaticString) {
        writeSeparator()
        bytes.append(UInt8(ascii: "\""))
        bytes.append(name)
        bytes.append("\":")
        needsComma = false
    }

    package mutating func string(_ text: String) {
        writeSeparator()
        var text = text
        text.withUTF8 { writeQuoted(UnsafeRawBufferPointer($0)) }
    }

    /// Writes UTF-8 bytes as a string.
    /// - Parameter text: must be valid UTF-8.
    package mutating func string(utf8 text: [UInt8]) {
        writeSeparator()
        text.withUnsafeBytes { writeQuoted($0) }
    }

    /// Writes the version's text form.
    package mutating func string(_ version: Version) {
        writeSeparator()
        bytes.append(UInt8(ascii: "\""))
        bytes.append(version)
        bytes.append(UInt8(ascii: "\""))
    }

    package mutating func integer(_ number: Int) {
        guard number >= 0 else { return integer(Int64(number)) }
        writeSeparator()
        bytes.append(decimal: UInt64(number))
    }

    package mutating func integer(_ number: some BinaryInteger) {
        writeSeparator()
        if let unsigned = UInt64(exactly: number) {
            bytes.append(decimal: unsigned)
        } else {
            bytes.append(text: String(number))
        }
    }

    package mutating func boolean(_ value: Bool) {
        writeSeparator()
        bytes.append(value ? "true" : "false")
    }

    package mutating func null() {
        writeSeparator()
        bytes.append("null")
    }

    /// Writes bytes that are already JSON.
    package mutating func raw(_ json: [UInt8]) {
        writeSeparator()
        bytes.append(json)
    }

    /// Returns the document with a trailing newline, so that it is readable in a terminal.
    package consuming func finishBytes() -> [UInt8] {
        bytes.append(UInt8(ascii: "\n"))
        return bytes.finish()
    }

    private mutating func open(_ byte: UInt8) {
        writeSeparator()
        bytes.append(byte)
        needsComma = false
    }

    private mutating func close(_ byte: UInt8) {
        bytes.append(byte)
        needsComma = true
    }

    private mutating func writeSeparator() {
        if needsComma { bytes.append(UInt8(ascii: ",")) }
        needsComma = true
    }

    /// Writes a quoted string, copying each run that needs no escaping in one step.
    private mutating func writeQuoted(_ text: UnsafeRawBufferPointer) {
        bytes.append(UInt8(ascii: "\""))
        defer { bytes.append(UInt8(ascii: "\"")) }
        // The loop has no branch, so that the compiler can vectorise it; most texts need no escapes.
        var needsEscaping: UInt8 = 0
        for byte in text {
            let isSpecial = byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\")
            needsEscaping |= (byte < 0x20 ? 1 : 0) | (isSpecial ? 1 : 0)
        }
        guard needsEscaping != 0 else { return bytes.append(text) }
        var start = 0
        for index in 0..<text.count {
            let byte = text[index]
            guard byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") else { continue }
            if start < index { bytes.append(UnsafeRawBufferPointer(rebasing: text[start..<index])) }
            start = index + 1
            switch byte {
            case UInt8(ascii: "\""): bytes.append("\\\"")
            case UInt8(ascii: "\\"): bytes.append("\\\\")
            case 0x0A: bytes.append("\\n")
            case 0x0D: bytes.append("\\r")
            case 0x09: bytes.append("\\t")
            default:
                bytes.extend(by: 6) { escape in
                    (escape[0], escape[1]) = (UInt8(ascii: "\\"), UInt8(ascii: "u"))
                    (escape[2], escape[3]) = (UInt8(ascii: "0"), UInt8(ascii: "0"))
                    (escape[4], escape[5]) = (JSONWriter.hexDigit(byte >> 4), JSONWriter.hexDigit(byte & 0xF))
                }
            }
        }
        if start < text.count { bytes.append(UnsafeRawBufferPointer(rebasing: text[start...])) }
    }

    private static func hexDigit(_ nibble: UInt8) -> UInt8 {
        nibble < 10 ? UInt8(ascii: "0") + nibble : UInt8(ascii: "a") + nibble - 10
    }
}

extension JSONWriter {
    /// Writes the field `value`. UTF-8 is written as text. Other bytes are written as base64, followed by the field
    /// `encoding`.
    package mutating func value(_ bytes: [UInt8]) {
        name("value")
        if isUTF8(bytes) {
            string(utf8: bytes)
        } else {
            string(utf8: Base64.encode(bytes))
            name("encoding")
            string("base64")
        }
    }
}
