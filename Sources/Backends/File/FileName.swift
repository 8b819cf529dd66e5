import KVProtocols

/// Converts between keys and file names. A key's file name is the key itself wherever possible, so that `ls` lists the
/// keys.
///
/// The following are escaped as `%` and two uppercase hexadecimal digits: `%`, `/`, control characters, a leading `.`
/// (hidden files are not keys), and the first letter of `lost+found` (which file systems create in their root). A name
/// longer than 255 bytes becomes `%~` and the SHA-256 of the key. `~` is not a digit, so such a name can't collide with
/// an escaped key.
enum FileName {
    static let maximumNameLength = 255
    private static let hashPrefix = "%~"
    private static let hexDigits = Array("0123456789ABCDEF".utf8)

    /// The name of the file for `key`, which is a hash if the key is too long.
    static func name(of key: Key) -> String { withName(of: key) { String(cString: $0) } }

    /// Runs `body` with the name as a C string. For most keys, this does not allocate.
    @inline(__always)
    static func withName<Result, Failure: Error>(
        of key: Key, _ body: (UnsafePointer<CChar>) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try withUnsafeTemporaryAllocation(of: UInt8.self, capacity: maximumNameLength + 1) { buffer throws(Failure) in
            if let start = buffer.baseAddress, let count = escape(key.bytes, into: buffer) {
                buffer[count] = 0
                return try body(UnsafeRawPointer(start).assumingMemoryBound(to: CChar.self))
            }
            return try body(hashPrefix + SHA256.hexDigest(key.bytes))
        }
    }

    /// Whether the name is a hash instead of an escaped key.
    static func isHashed(_ name: String) -> Bool { name.utf8.starts(with: hashPrefix.utf8) }

    /// Decodes a file name into its key. Returns `nil` if the name is not the escaped form of any key.
    static func key(of name: String) -> Key? {
        var bytes: [UInt8] = []
        var remaining = Array(name.utf8)[...]
        while let byte = remaining.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte)
                continue
            }
            guard let high = remaining.popFirst().flatMap(hexDigits.firstIndex(of:)),
                let low = remaining.popFirst().flatMap(hexDigits.firstIndex(of:))
            else { return nil }
            bytes.append(UInt8(high << 4 | low))
        }
        // Only the canonical name is accepted, because two files could otherwise claim the same key.
        guard !bytes.isEmpty, bytes.count <= Key.maximumLength, isCanonicalName(name, of: bytes),
            String(validating: bytes, as: UTF8.self) != nil
        else { return nil }
        return Key(unchecked: bytes)
    }

    /// Whether a name from `withName` is a hash instead of an escaped key.
    static func isHashed(_ name: UnsafePointer<CChar>) -> Bool {
        // An escaped key never has a `~` after a `%`.
        name[0] == CChar(bitPattern: UInt8(ascii: "%")) && name[1] == CChar(bitPattern: UInt8(ascii: "~"))
    }

    private static func isCanonicalName(_ name: String, of key: [UInt8]) -> Bool {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: maximumNameLength + 1) { buffer in
            guard let count = escape(key, into: buffer) else { return false }
            return buffer[..<count].elementsEqual(name.utf8)
        }
    }

    private static let reservedName = Array("lost+found".utf8)

    /// Writes the escaped key into `name`.
    /// - Returns: the name's length; `nil` if the name would be too long.
    private static func escape(_ key: [UInt8], into name: UnsafeMutableBufferPointer<UInt8>) -> Int? {
        let isReserved = key.count == reservedName.count && key == reservedName
        var count = 0
        for (position, byte) in key.enumerated() {
            let isSpecial =
                byte == UInt8(ascii: "%") || byte == UInt8(ascii: "/") || byte < 0x20 || byte == 0x7F
                || position == 0 && (byte == UInt8(ascii: ".") || isReserved)
            guard count + (isSpecial ? 3 : 1) <= maximumNameLength else { return nil }
            if isSpecial {
                name[count] = UInt8(ascii: "%")
                name[count + 1] = hexDigit(byte >> 4)
                name[count + 2] = hexDigit(byte & 15)
                count += 3
            } else {
                name[count] = byte
                count += 1
            }
        }
        return count
    }

    private static func hexDigit(_ value: UInt8) -> UInt8 {
        value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: "A") + value - 10
    }
}
