/// Decodes percent escapes exactly once. Returns `nil` if a `%` is not followed by two hexadecimal digits. Nothing else
/// is interpreted: dots, slashes and empty segments are preserved.
/// - Parameter plusIsSpace: whether to decode `+` as a space, which is how browsers encode query strings.
package func percentDecoded(_ text: Substring.UTF8View, plusIsSpace: Bool = false) -> [UInt8]? {
    let plain = text.withContiguousStorageIfAvailable { bytes -> [UInt8]? in
        bytes.contains { $0 == UInt8(ascii: "%") || $0 == UInt8(ascii: "+") } ? nil : Array(bytes)
    }
    if let plain = plain ?? nil { return plain }
    var result = [UInt8]()
    result.reserveCapacity(text.count)
    var iterator = text.makeIterator()
    while let byte = iterator.next() {
        switch byte {
        case UInt8(ascii: "%"):
            guard let high = iterator.next().flatMap(hexadecimalValue),
                let low = iterator.next().flatMap(hexadecimalValue)
            else { return nil }
            result.append(high << 4 | low)
        case UInt8(ascii: "+") where plusIsSpace:
            result.append(0x20)
        default:
            result.append(byte)
        }
    }
    return result
}
