/// The kind of a value that flags, settings and backend options accept with a unit: a duration or a size.
package enum Quantity {
    case duration
    case size

    private static let microsecondsPerUnit: [Substring: Double] = [
        "ms": 1e3, "s": 1e6, "m": 60e6, "h": 3_600e6, "d": 86_400e6,
    ]
    private static let bytesPerUnit: [String: UInt128] = [
        "": 1, "b": 1, "kb": 1_000, "mb": 1_000_000, "gb": 1_000_000_000, "tb": 1_000_000_000_000,
        "k": 1 << 10, "ki": 1 << 10, "kib": 1 << 10, "m": 1 << 20, "mi": 1 << 20, "mib": 1 << 20,
        "g": 1 << 30, "gi": 1 << 30, "gib": 1 << 30, "t": 1 << 40, "ti": 1 << 40, "tib": 1 << 40,
        "pib": 1 << 50,
    ]

    /// Infers the quantity from a setting's name, such as `heartbeat_ms` or `scrub_bytes_per_second`.
    package init?(ofSetting name: String) {
        let words: [Substring] = name.split(separator: "_")
        if words.last == "ms" {
            self = .duration
        } else if words.contains("bytes") {
            self = .size
        } else {
            return nil
        }
    }

    /// A phrase for error messages that describes the forms that a configuration accepts.
    package var expectedFormat: String {
        switch self {
        case .duration: #"whole milliseconds, or a duration such as "5s""#
        case .size: #"whole bytes, or a size such as "512MiB""#
        }
    }

    /// Parses the text into milliseconds or bytes. Returns `nil` unless the text has a unit and the result is an
    /// integer.
    package func parse(_ text: String) -> Int64? {
        guard text.last?.isLetter == true else { return nil }
        switch self {
        case .duration: return Self.microseconds(text).flatMap { Int64(exactly: $0.rounded() / 1e3) }
        // A size with the unit "m" is rejected, because "5m" means five minutes elsewhere in a configuration file.
        case .size: return text.last == "m" ? nil : Self.bytes(text).map { Int64($0) }
        }
    }

    /// Parses a duration such as `500ms`, `1.5s` or `1h30m` into microseconds; `nil` if the text is invalid.
    package static func microseconds(_ text: String) -> Double? {
        var rest: Substring = text[...]
        var total: Double = 0
        repeat {
            let digits: Substring = rest.prefix(while: isDigitOrPoint)
            let suffix: Substring = rest[digits.endIndex...].prefix(while: \.isLetter)
            guard let number = Double(digits), let unit = microsecondsPerUnit[suffix] else { return nil }
            total += number * unit
            rest = rest[suffix.endIndex...]
        } while !rest.isEmpty
        return total
    }

    /// Parses `100`, `4KiB` or `1.5MiB`; `nil` unless the result is a whole number of bytes.
    package static func bytes(_ text: some StringProtocol) -> Int? {
        let digits: String = String(text.prefix(while: isDigitOrPoint))
        let unit: String = text.dropFirst(digits.count).drop { $0 == " " }.lowercased()
        let parts: [Substring] = digits.split(separator: ".", omittingEmptySubsequences: false)
        // Floating point cannot represent a fraction such as 4.1 exactly. Multiply all digits by the unit as one
        // integer, then divide by 10 for each decimal place.
        guard parts.count <= 2, let number = UInt128(parts.joined()), let scale = bytesPerUnit[unit],
            case (var bytes, false) = number.multipliedReportingOverflow(by: scale)
        else { return nil }
        for _ in parts.dropFirst().joined() {
            guard bytes.isMultiple(of: 10) else { return nil }
            bytes /= 10
        }
        return Int(exactly: bytes)
    }

    private static func isDigitOrPoint(_ character: Character) -> Bool {
        character.isASCII && (character.isNumber || character == ".")
    }
}
