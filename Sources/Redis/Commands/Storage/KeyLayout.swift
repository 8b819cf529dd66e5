import KVProtocols

/// Builds the keys of the records of one named Redis database, which contains the numbered databases that SELECT
/// chooses from. The keys share a hash tag, and therefore a partition. This format is permanent;
/// docs/maintainers/redis-internals.md specifies it.
package struct KeyLayout: Hashable, Sendable {
    /// The maximum length of an escaped Redis key. Even with the longest database name and space ID, the stored key
    /// then stays within `Key.maximumLength`.
    private static let maximumEscapedLength = 400
    private static let truncationMarker = Array("%#".utf8)

    /// The prefix of all the database's keys: `{NAME}`.
    package let prefix: Bytes

    /// Returns `nil` unless the name has 1 to 32 of the characters `a-z0-9_-`.
    package init?(database name: String) {
        let isAllowed: (UInt8) -> Bool = { $0 &- 0x61 < 26 || $0 &- 0x30 < 10 || $0 == 0x5F || $0 == 0x2D }
        guard (1...32).contains(name.utf8.count), name.utf8.allSatisfy(isAllowed) else { return nil }
        prefix = Array("{\(name)}".utf8)
    }

    package var rootKey: Key { key("!root") }

    /// The prefix of the keys in a space. A space is the key range that holds one numbered database. The initial spaces
    /// have the IDs 0 to 15, and later spaces have random IDs.
    package func spacePrefix(_ space: UInt64) -> Bytes {
        prefix + "\(String(space, radix: space < 16 ? 10 : 16))/".utf8
    }

    /// The prefix of a collection's pages.
    package func pagesPrefix(of tree: UInt64) -> Bytes { prefix + "!p/\(String(tree, radix: 16))/".utf8 }

    package func pageKey(_ number: UInt64, of tree: UInt64) -> Key {
        Key(unchecked: pagesPrefix(of: tree) + String(number, radix: 16).utf8)
    }

    package func scriptsPrefix(generation: UInt64) -> Bytes { prefix + "!s/\(String(generation, radix: 16))/".utf8 }

    /// The key of one part of a listener's deduplication record. The record starts in part 0, and a long record
    /// continues in further parts.
    package func deduplicationKey(listenerID: UInt64, part: Int) -> Key {
        key("!d/\(String(listenerID, radix: 16))/\(part)")
    }

    package var deduplicationPrefix: Bytes { prefix + "!d/".utf8 }

    /// The prefix of the parts of a `WriteSet`.
    package func writeSetPrefix(_ id: UInt64) -> Bytes { prefix + "!w/\(String(id, radix: 16))/".utf8 }

    /// The prefix of the reclaim tasks, which sort by their due time.
    package var reclaimTasksPrefix: Bytes { prefix + "!r/".utf8 }

    private func key(_ suffix: String) -> Key { Key(unchecked: prefix + suffix.utf8) }

    // MARK: Redis keys

    /// Builds the stored key for a Redis key: the prefix of its space, followed by the escaped key.
    /// - Returns: the stored key, and whether it was truncated. The record's value must then hold the full Redis key.
    package static func storedKey(_ key: Bytes, in spacePrefix: Bytes) -> (key: Key, isTruncated: Bool) {
        var bytes = Bytes()
        bytes.reserveCapacity(spacePrefix.count + min(key.count, maximumEscapedLength))
        bytes += spacePrefix
        if key.count <= maximumEscapedLength, key.allSatisfy({ $0 &- 1 < 0x7F && $0 != UInt8(ascii: "%") }) {
            bytes += key
            return (Key(unchecked: bytes), false)
        }
        let maximumKeptLength = spacePrefix.count + maximumEscapedLength - truncationMarker.count - 2 * SHA256.byteCount
        var (index, keptLength) = (0, bytes.count)
        while index < key.count, bytes.count <= spacePrefix.count + maximumEscapedLength {
            let length = characterLength(in: key, at: index)
            if length == 0 {
                bytes += ((key[index] < 16 ? "%0" : "%") + String(key[index], radix: 16, uppercase: true)).utf8
            } else {
                bytes += key[index..<index + length]
            }
            index += max(length, 1)
            if bytes.count <= maximumKeptLength { keptLength = bytes.count }
        }
        guard bytes.count > spacePrefix.count + maximumEscapedLength else { return (Key(unchecked: bytes), false) }
        return (Key(unchecked: bytes[..<keptLength] + truncationMarker + SHA256.hexDigest(key).utf8), true)
    }

    /// Decodes the part of a stored key that follows the prefix of its space, and returns the Redis key. Returns `nil`
    /// if the key was truncated or is not escaped correctly.
    package static func unescaped(_ stored: ArraySlice<UInt8>) -> Bytes? {
        guard stored.contains(UInt8(ascii: "%")) else { return Array(stored) }
        var (key, remaining) = (Bytes(), stored)
        while let byte = remaining.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                key.append(byte)
                continue
            }
            guard remaining.count >= 2,
                let code = UInt8(String(decoding: remaining.prefix(2), as: UTF8.self), radix: 16)
            else {
                return nil
            }
            key.append(code)
            remaining = remaining.dropFirst(2)
        }
        return key
    }

    /// The length of the UTF-8 character at `index`, or 0 if the byte must be escaped.
    private static func characterLength(in key: Bytes, at index: Int) -> Int {
        let byte = key[index]
        guard byte >= 0x80 else { return byte == 0 || byte == UInt8(ascii: "%") ? 0 : 1 }
        let length = (~byte).leadingZeroBitCount
        guard (2...4).contains(length), index + length <= key.count else { return 0 }
        return isUTF8(Array(key[index..<index + length])) ? length : 0
    }
}
