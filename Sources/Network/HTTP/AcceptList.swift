/// The weighted list in an `Accept` or `Accept-Encoding` header (RFC 9110, 12.4.2). Its length is bounded by the
/// server's limit on header size.
package struct AcceptList {
    private typealias Bytes = Substring.UTF8View

    private let field: Bytes

    package init(_ field: String?) { self.field = (field ?? "")[...].utf8 }

    /// Whether the list contains `value`, which must be lowercase, with a weight above 0. Wildcards are ignored.
    package func explicitlyAccepts(_ value: String) -> Bool { weight(of: value) ?? 0 > 0 }

    /// Whether gzip is acceptable and has at least the weight of `identity` (RFC 9110, 12.5.3).
    package var prefersGzip: Bool {
        let wildcardWeight = weight(of: "*") ?? 0
        let gzip = weight(of: "gzip") ?? weight(of: "x-gzip") ?? wildcardWeight
        return gzip > 0 && gzip >= weight(of: "identity") ?? wildcardWeight
    }

    /// The lowest weight given to the value, or `nil` if it is not listed. An invalid weight counts as 0.
    private func weight(of value: String) -> Double? {
        var lowest: Double?
        var remaining = field
        while !remaining.isEmpty {
            var element = Self.take(upTo: ",", from: &remaining)
            guard Self.matches(Self.take(upTo: ";", from: &element), value) else { continue }
            lowest = lowest ?? 1
            while !element.isEmpty {
                var parameter = Self.take(upTo: ";", from: &element)
                guard Self.matches(Self.take(upTo: "=", from: &parameter), "q") else { continue }
                let weight = Double(Substring(parameter.drop(while: Self.isSpace))) ?? 0
                lowest = min(lowest ?? 1, (0...1).contains(weight) ? weight : 0)
            }
        }
        return lowest
    }

    /// Removes the bytes through the next separator, and returns them without the separator or surrounding whitespace.
    /// Unlike `split`, this allocates nothing.
    private static func take(upTo separator: Unicode.Scalar, from bytes: inout Bytes) -> Bytes {
        let end = bytes.firstIndex(of: UInt8(ascii: separator)) ?? bytes.endIndex
        var part = bytes[..<end].drop(while: isSpace)
        while let last = part.last, isSpace(last) { part = part.dropLast() }
        bytes = bytes[end...].dropFirst()
        return part
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 }

    private static func matches(_ bytes: Bytes, _ lowercase: String) -> Bool {
        bytes.elementsEqual(lowercase.utf8) { (byte: UInt8, expected: UInt8) in
            (byte &- UInt8(ascii: "A") < 26 ? byte | 0x20 : byte) == expected
        }
    }
}
