extension Int64 {
    /// Parses a stored value as a number: an optional sign and decimal digits. A value can be many megabytes long, so
    /// it is not converted to a string, which is especially slow for bytes that are not UTF-8.
    init?(counter value: [UInt8]) {
        let isNegative = value.first == UInt8(ascii: "-")
        let digits = value.dropFirst(isNegative || value.first == UInt8(ascii: "+") ? 1 : 0)
        guard !digits.isEmpty else { return nil }
        self = 0
        for byte in digits.drop(while: { $0 == UInt8(ascii: "0") }) {
            let digit = Int64(byte) - Int64(UInt8(ascii: "0"))
            let (shifted, isTooLong) = multipliedReportingOverflow(by: 10)
            let (sum, isTooLarge) = shifted.addingReportingOverflow(isNegative ? -digit : digit)
            guard (0...9).contains(digit), !isTooLong, !isTooLarge else { return nil }
            self = sum
        }
    }
}
