import KVEssentials
import KVJSON

/// Splits JSON text of any length into values that `JSONScanner` parses one at a time.
struct JSONStream {
    /// The size limit of one JSON value, in bytes. It is enough for the base64 form of the largest value that a cluster
    /// can accept.
    private static let maximumValueBytes = 100 << 20

    private let inputName: String
    private let input: ReplayableInput
    private var buffer: [UInt8] = []
    private var position = 0
    private(set) var line = 1

    init(_ input: ReplayableInput, inputName: String) {
        self.input = input
        self.inputName = inputName
    }

    /// Returns the next character without consuming it, or `nil` at the end. Skips whitespace and byte order marks. A
    /// byte order mark can appear in the middle of the input if files were concatenated.
    mutating func peek() throws -> Unicode.Scalar? {
        while let next = try byte(at: 0) {
            if next == 0xEF, try byte(at: 1) == 0xBB, try byte(at: 2) == 0xBF {
                position += 3
                continue
            }
            guard Self.isSpace(next) else { return Unicode.Scalar(next) }
            if next == 0x0A { line += 1 }
            position += 1
        }
        return nil
    }

    /// Consumes `character` if it is next, and returns whether it was.
    mutating func accept(_ character: Unicode.Scalar) throws -> Bool {
        guard try peek() == character else { return false }
        position += 1
        return true
    }

    mutating func expect(_ character: Unicode.Scalar) throws {
        guard try peek() != nil else { throw truncationError }
        guard try accept(character) else { throw failure("invalid JSON: expected '\(character)'") }
    }

    /// Returns the name of the first field of the object at which `peek` has stopped. Consumes nothing.
    mutating func peekFieldName() throws -> String {
        var name: [UInt8] = []
        var quotes = 0
        for offset in 1..<4_096 {
            guard quotes < 2, let next = try byte(at: offset) else { break }
            if next == UInt8(ascii: "\"") { quotes += 1 } else if quotes == 1 { name.append(next) }
        }
        return String(decoding: name, as: UTF8.self)
    }

    /// Consumes the next JSON value, and returns the result of calling `parse` on it.
    mutating func parseValue<Value>(_ parse: (inout JSONScanner) throws -> Value) throws -> Value {
        guard try peek() != nil else { throw truncationError }
        let (length, lines) = try measureValue()
        guard length > 0 else { throw failure("invalid JSON: a value is missing; check for an extra comma") }
        do {
            let value = try buffer[position..<position + length].withUnsafeBytes { bytes in
                var scanner = JSONScanner(bytes)
                let value = try parse(&scanner)
                try scanner.finish()
                return value
            }
            position += length
            line += lines
            return value
        } catch let error as JSONError {
            line += error.line - 1
            let isUTF8 = String(validating: buffer[position..<position + length], as: UTF8.self) != nil
            throw failure(isUTF8 ? "invalid JSON: \(error.message)" : "the input \(Wording.notUTF8)")
        }
    }

    func failure(_ message: String) -> TransferError {
        // These bytes never occur in UTF-8 JSON, and UTF-16 has one of them in each character of JSON's syntax.
        let isUTF8 = !buffer[position...].prefix(2).contains { $0 == 0 || $0 >= 0xFE }
        return TransferError(
            .error, "\(inputName), line \(line): \(isUTF8 ? message : "the input \(Wording.notUTF8)")")
    }

    private var truncationError: TransferError { failure("the input is truncated or corrupt; export it again") }

    private mutating func measureValue() throws -> (length: Int, lines: Int) {
        var (length, lines, depth, isInString) = (0, 0, 0, false)
        while let next = try byte(at: length) {
            length += 1
            if isInString {
                if next == UInt8(ascii: "\\") { length += 1 }
                if next == UInt8(ascii: "\"") { isInString = false }
                // Stop at an unterminated string, so that the scanner reports the error at the right line.
                if next < 0x20 || (!isInString && depth == 0) { return (length, lines) }
                continue
            }
            switch next {
            case UInt8(ascii: "\""): isInString = true
            case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
            case UInt8(ascii: "}"), UInt8(ascii: "]"):
                depth -= 1
                if depth <= 0 { return (length + depth, lines) }
            case UInt8(ascii: ",") where depth == 0: return (length - 1, lines)
            case 0x0A: lines += 1
            default: break
            }
        }
        throw truncationError
    }

    private mutating func byte(at offset: Int) throws -> UInt8? {
        while position + offset >= buffer.count {
            guard try readMore() else { return nil }
        }
        return buffer[position + offset]
    }

    private mutating func readMore() throws -> Bool {
        buffer.removeFirst(position)
        position = 0
        guard buffer.count < Self.maximumValueBytes else {
            throw failure("the entry is longer than 100 MiB; check for a missing closing bracket")
        }
        let chunk = try input.read()
        buffer += chunk
        return !chunk.isEmpty
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 }
}
