import KVRedisCommands

/// A command typed on one line, with words separated by spaces.
enum InlineCommand {
    /// Splits a line into arguments. Returns `nil` if a quote is not closed, or if a closing quote is followed by
    /// anything but whitespace.
    static func split(_ line: ArraySlice<UInt8>) -> [Bytes]? {
        var (rest, arguments) = (line.drop(while: isSpace), [Bytes]())
        while !rest.isEmpty {
            var word = Bytes()
            while let byte = rest.popFirst(), !isSpace(byte) {
                guard byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "'") else {
                    word.append(byte)
                    continue
                }
                guard let quoted = unquote(&rest, until: byte), rest.first.map(isSpace) ?? true else { return nil }
                word += quoted
            }
            arguments.append(word)
            rest = rest.drop(while: isSpace)
        }
        return arguments
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || (0x09...0x0D).contains(byte) }

    /// Consumes and unescapes a quoted string. Between single quotes, only the quote can be escaped.
    private static func unquote(_ rest: inout ArraySlice<UInt8>, until quote: UInt8) -> Bytes? {
        var text = Bytes()
        while let byte = rest.popFirst() {
            if byte == quote { return text }
            guard byte == UInt8(ascii: "\\"), let next = rest.first, quote == UInt8(ascii: "\"") || next == quote else {
                text.append(byte)
                continue
            }
            rest.removeFirst()
            let digits = rest.prefix(2).compactMap { UInt8(String(Unicode.Scalar($0)), radix: 16) }
            if next == UInt8(ascii: "x"), digits.count == 2 {
                text.append(digits[0] << 4 | digits[1])
                rest.removeFirst(2)
            } else {
                text.append(escapes[Unicode.Scalar(next)] ?? next)
            }
        }
        return nil
    }

    private static let escapes: [Unicode.Scalar: UInt8] = ["n": 0x0A, "r": 0x0D, "t": 0x09, "b": 0x08, "a": 0x07]
}
