/// Selects keys by their whole name, with exact letter case.
///
/// `*` stands for any text and `?` for one character. A backslash makes the next character literal. A pattern without
/// a wildcard matches the keys that contain it.
package struct KeyPattern: Sendable {
    private enum Element: Equatable {
        case byte(UInt8)
        case anyCharacter
        case anyText
    }

    private let elements: [Element]

    /// Returns `nil` unless the text is 1 to `Key.maximumLength` bytes of UTF-8.
    package init?(_ text: [UInt8]) {
        guard (1...Key.maximumLength).contains(text.count), isUTF8(text) else { return nil }
        var (elements, rest): ([Element], ArraySlice<UInt8>) = ([], text[...])
        while let byte = rest.popFirst() {
            switch byte {
            case UInt8(ascii: "*"): elements.append(.anyText)
            case UInt8(ascii: "?"): elements.append(.anyCharacter)
            case UInt8(ascii: "\\"): elements.append(.byte(rest.popFirst() ?? byte))
            default: elements.append(.byte(byte))
            }
        }
        let hasWildcard: Bool = elements.contains(.anyText) || elements.contains(.anyCharacter)
        self.elements = hasWildcard ? elements : [.anyText] + elements + [.anyText]
    }

    /// O(key length × pattern length) at worst.
    package func matches(_ key: [UInt8]) -> Bool {
        var (index, offset): (Int, Int) = (0, 0)
        // After a mismatch, only the latest `*` needs to take more text.
        var retry: (index: Int, offset: Int)?
        while offset < key.count {
            switch index < elements.count ? elements[index] : nil {
            case .anyText?:
                index += 1
                retry = (index, offset)
            case .anyCharacter?: (index, offset) = (index + 1, Self.end(ofCharacterAt: offset, in: key))
            case .byte(let byte)? where byte == key[offset]: (index, offset) = (index + 1, offset + 1)
            default:
                guard let previous = retry else { return false }
                (index, offset) = (previous.index, Self.end(ofCharacterAt: previous.offset, in: key))
                retry = (index, offset)
            }
        }
        return elements[index...].allSatisfy { $0 == .anyText }
    }

    private static func end(ofCharacterAt offset: Int, in key: [UInt8]) -> Int {
        var end: Int = offset + 1
        while end < key.count, key[end] & 0xC0 == 0x80 { end += 1 }
        return end
    }
}
