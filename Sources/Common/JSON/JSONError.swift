/// The position and cause of an error in JSON input.
package struct JSONError: Error, Hashable, Sendable, CustomStringConvertible {
    package var message: String
    /// The offset in bytes from the start.
    package var offset: Int
    /// The line, starting at 1. `column` also starts at 1, and counts bytes.
    package var line: Int
    package var column: Int
    /// The kind of syntax error in a malformed string or number, for callers that write their own error messages.
    package var syntaxError: SyntaxError?

    package var description: String { "line \(line), column \(column) (byte \(offset)): \(message)" }

    package enum SyntaxError: Sendable {
        case unterminatedString, unterminatedEscape, controlCharacter, unknownEscape, unpairedSurrogate, missingHexDigit
        case leadingZero, missingDigit

        var message: String {
            switch self {
            case .unterminatedString, .unterminatedEscape: "the string is not terminated"
            case .controlCharacter: "a control character in a string must be escaped"
            case .unknownEscape: "unknown escape in a string"
            case .unpairedSurrogate: "unpaired surrogate escape"
            case .missingHexDigit: "an escape needs four hexadecimal digits"
            case .leadingZero: "a number must not start with 0"
            case .missingDigit: "expected a digit"
            }
        }
    }
}
