import KVProtocols

/// How a long value is stored as several records (*parts*) of its partition.
///
/// The record under the value's key holds a *stub*: the store's *secret* (a random identifier), the original record's
/// checksum and the number of parts, in 24 little-endian bytes. A part's key is
/// `~~SECRET/OWNER/VERSION-CHECKSUM-COUNT/INDEX{TAG}`, where OWNER is a hash of the value's key and TAG selects the
/// partition. Clients never learn the secret, so their keys and values cannot be mistaken for parts or stubs. Each
/// version of a value has its own part keys, so the previous version is intact until its stub is replaced.
///
/// From release 0.5.0 on, a new secret ends with `signature`, so a stub is recognized even if the secret is lost. A
/// client's value that looks like such a stub is itself stored as a part.
struct PartLayout: Sendable {
    struct Stub {
        var checksum: UInt32
        var partCount: UInt32
    }

    static let secretLength = 16
    static let stubLength = secretLength + 8

    private static let signature: [UInt8] = [0xFF, 0x6B, 0x76, 0x73, 0x74, 0x75, 0x62, 0xFE]

    static func newSecret(_ random: UInt64) -> [UInt8] {
        withUnsafeBytes(of: random.littleEndian) { Array($0) } + signature
    }

    /// Whether the value has the length and signature of a stub, with any secret.
    static func hasSignature(_ value: [UInt8]?) -> Bool {
        guard let value, value.count == stubLength else { return false }
        return value[8..<secretLength].elementsEqual(signature)
    }

    /// Whether the key looks like the key of a part, with any secret.
    static func resemblesPart(_ key: Key) -> Bool {
        let fields: [ArraySlice<UInt8>] = key.bytes.dropFirst(2).split(separator: UInt8(ascii: "/"))
        return fields.count == 4 && fields[0].count >= secretLength && key.bytes.last == UInt8(ascii: "}")
            && (fields[0] + fields[1]).allSatisfy("0123456789abcdef".utf8.contains)
    }

    let secret: [UInt8]
    /// The prefix of every part's key.
    let prefix: [UInt8]
    private let partitions: Int

    init(secret: [UInt8], partitions: Int) {
        self.secret = secret
        self.partitions = partitions
        prefix = Array("~~\(secret.map { String($0, radix: 16) }.joined())/".utf8)
    }

    /// A key that sorts after all part keys. A scan that resumes after it skips the parts, but no client's key.
    var partKeysUpperBound: Key { Key(unchecked: prefix + [UInt8(ascii: "~")]) }

    func encodedBytes(of stub: Stub) -> [UInt8] {
        secret + withUnsafeBytes(of: (stub.checksum.littleEndian, stub.partCount.littleEndian)) { Array($0) }
    }

    /// Decodes the record's stub; `nil` for an ordinary record.
    func stub(in record: Record?) -> Stub? {
        guard let value = record?.value, value.count == Self.stubLength, value.starts(with: secret) else { return nil }
        let (checksum, count) = value.withUnsafeBytes {
            $0.loadUnaligned(fromByteOffset: Self.secretLength, as: (UInt32, UInt32).self)
        }
        return Stub(checksum: UInt32(littleEndian: checksum), partCount: UInt32(littleEndian: count))
    }

    func ownerHash(_ key: Key) -> UInt64 {
        PartitionDigest.hash(key, .zero, seed: secret.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
    }

    /// The hash of the key whose value the part belongs to; `nil` unless `key` is the key of a part.
    func ownerHash(ofPart key: Key) -> UInt64? {
        guard key.hasPrefix(prefix) else { return nil }
        let digits = key.bytes.dropFirst(prefix.count).prefix { $0 != UInt8(ascii: "/") }
        return UInt64(String(decoding: digits, as: UTF8.self), radix: 16)
    }

    /// Returns a function that maps a part's index to its key.
    func partKeys(of key: Key, in partition: PartitionID, _ version: Version, _ stub: Stub) -> (Int) -> Key {
        let versionText = "\(version.ballot.counter).\(version.ballot.node.rawValue).\(version.sequence)"
        let keyPrefix =
            prefix + "\(String(ownerHash(key), radix: 16))/\(versionText)-\(stub.checksum)-\(stub.partCount)/".utf8
        // The hash tag is needed because a backend may derive the partition from the key. Use the first number that
        // hashes to this partition; the numbers below a million cover all slots.
        let tag = (0..<1_000_000).first { Key(unchecked: Array("\($0)".utf8)).partition(of: partitions) == partition }
        return { Key(unchecked: keyPrefix + "\($0){\(tag ?? 0)}".utf8) }
    }
}
