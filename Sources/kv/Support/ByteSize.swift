import ArgumentParser

/// Sizes on the command line, such as `100`, `4KiB` or `1.5MiB`.
enum ByteSize {
    private static let units: [String: Double] = [
        "": 1, "b": 1, "k": 1024, "kib": 1024, "kb": 1e3, "m": 1_048_576, "mib": 1_048_576, "mb": 1e6,
        "g": 1_073_741_824, "gib": 1_073_741_824, "gb": 1e9,
    ]

    /// `nil` unless the text is a whole number of bytes.
    static func parse(_ text: some StringProtocol) -> Int? {
        let digits = text.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
        let unit = text[digits.endIndex...].drop { $0 == " " }.lowercased()
        guard let number = Double(digits), let scale = units[unit] else { return nil }
        return Int(exactly: number * scale)
    }

    /// Parses comma-separated sizes.
    static func list(_ text: String, option: String) throws -> [Int] {
        try text.split(separator: ",").map { item in
            // Integers keep their sign, so that the caller reports its range.
            guard let size = Int(item) ?? parse(item) else {
                throw ValidationError("\(option) expects comma-separated sizes such as 100,4KiB, not \"\(item)\"")
            }
            return size
        }
    }
}
