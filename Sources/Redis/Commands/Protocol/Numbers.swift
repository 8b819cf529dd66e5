extension Bytes {
    package init(integer: Int64) {
        self.init()
        appendDecimal(integer)
    }

    /// Formats a number as the shortest text that parses back to the same number, as Redis 7.2 prints scores.
    package init(double: Double) {
        if let integer = Int64(exactly: double), integer.magnitude < 100_000_000_000_000_000 {
            self = integer == 0 && double.sign == .minus ? Array("-0".utf8) : Bytes(integer: integer)
        } else {
            self = Array(double.description.utf8)
        }
    }

    mutating func appendDecimal(_ number: Int64) {
        if number < 0 { append(UInt8(ascii: "-")) }
        let start = count
        var remaining = number.magnitude
        repeat {
            append(UInt8(ascii: "0") + UInt8(remaining % 10))
            remaining /= 10
        } while remaining > 0
        var (low, high) = (start, count - 1)
        while low < high {
            swapAt(low, high)
            (low, high) = (low + 1, high - 1)
        }
    }

    /// The bytes parsed as an integer. Only the canonical decimal form is valid: no plus sign, spaces or leading zeros.
    package var asInteger: Int64? {
        let isNegative = first == UInt8(ascii: "-")
        let start = isNegative ? 1 : 0
        guard count > start, count <= 19 + start, self[start] != UInt8(ascii: "0") || count == 1 else { return nil }
        var magnitude: UInt64 = 0
        for index in start..<count {
            let digit = self[index] &- UInt8(ascii: "0")
            guard digit < 10 else { return nil }
            magnitude = magnitude * 10 + UInt64(digit)
        }
        guard magnitude <= UInt64(Int64.max) + UInt64(start) else { return nil }
        return Int64(truncatingIfNeeded: isNegative ? 0 &- magnitude : magnitude)
    }

    /// The bytes parsed as a floating-point number. `inf` is valid. The result is `nil` for NaN, and for a number that
    /// overflows or that underflows to zero.
    package var asDouble: Double? {
        guard count <= 5_120, !contains(0), let number = Double(text), !number.isNaN else { return nil }
        if number == 0 {
            let exponentMarker = UInt8(ascii: contains { $0 | 0x20 == UInt8(ascii: "x") } ? "p" : "e")
            if prefix(while: { $0 | 0x20 != exponentMarker }).contains(where: { !"+-.0xX".utf8.contains($0) }) {
                return nil
            }
        }
        return number.isInfinite && !contains(where: { $0 | 0x20 == UInt8(ascii: "i") }) ? nil : number
    }

    /// Parses the bytes as an integer.
    /// - Throws: `error` if the bytes are not an integer.
    package func integer(or error: @autoclosure () -> CommandError = .notAnInteger) throws -> Int64 {
        guard let number = asInteger else { throw error() }
        return number
    }

    /// Parses the bytes as a floating-point number.
    /// - Throws: `error` if the bytes are not a number.
    package func double(or error: @autoclosure () -> CommandError = .notAFloat) throws -> Double {
        guard let number = asDouble else { throw error() }
        return number
    }

    /// The bytes decoded as UTF-8. Invalid sequences are replaced, so use this only for messages and names.
    package var text: String { String(decoding: self, as: UTF8.self) }

    /// The first 128 bytes in ASCII lower case, for matching command names and options.
    package var keyword: String {
        let length = Swift.min(count, 128)
        return String(unsafeUninitializedCapacity: length) { buffer in
            for index in 0..<length { buffer[index] = self[index] &- 0x41 < 26 ? self[index] | 0x20 : self[index] }
            return length
        }
    }

    /// The first 128 bytes, for quoting in an error.
    package var excerpt: String { String(decoding: prefix(128), as: UTF8.self) }
}
