import KVProtocols

/// How a long value is stored as several records of its partition.
///
/// The key's own record holds a *stub*: the store's secret, the original record's checksum and the number of parts, in
/// 24 little-endian bytes. A part's key is `~~SECRET/OWNER/VERSION-CHECKSUM-COUNT/INDEX{TAG}`, where OWNER is a hash of
/// the key and TAG selects the partition. Clients never learn the secret, so their keys and values cannot be mistaken
/// for parts or stubs. Each value has its own part keys, so the old one is intact until its stub is replaced.
struct PartLayout: Sendable {
    struct Stub {
        var checksum: UInt32
        var count: UInt32
    }

    static let secretLength = 16
    static let stubLength = secretLength + 8

    let secret: [UInt8]
    /// Begins the key of every part.
    let prefix: [UInt8]
    private let partitions: Int

    init(secret: [UInt8], partitions: Int) {
        (self.secret, self.partitions) = (secret, partitions)
        prefix = Array("~~\(secret.map { String($0, radix: 16) }.joined())/".utf8)
    }

    /// Follows all parts, and precedes every key that follows them.
    var end: Key { Key(unchecked: prefix + [UInt8(ascii: "~")]) }

    func bytes(of stub: Stub) -> [UInt8] {
        secret + withUnsafeBytes(of: (stub.checksum.littleEndian, stub.count.littleEndian)) { Array($0) }
    }

    /// `nil` for an ordinary record.
    func stub(in record: Record?) -> Stub? {
        guard let value = record?.value, value.count == Self.stubLength, value.starts(with: secret) else { return nil }
        let (checksum, count) = value.withUnsafeBytes {
            $0.loadUnaligned(fromByteOffset: Self.secretLength, as: (UInt32, UInt32).self)
        }
        return Stub(checksum: UInt32(littleEndian: checksum), count: UInt32(littleEndian: count))
    }

    func owner(_ key: Key) -> UInt64 {
        PartitionDigest.hash(key, .zero, seed: secret.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
    }

    /// `nil` unless the key is a part's.
    func owner(ofPart key: Key) -> UInt64? {
        guard key.hasPrefix(prefix) else { return nil }
        let digits = key.bytes.dropFirst(prefix.count).prefix { $0 != UInt8(ascii: "/") }
        return UInt64(String(decoding: digits, as: UTF8.self), radix: 16)
    }

    /// The key of each part by its index.
    func partKeys(of key: Key, in partition: PartitionID, _ version: Version, _ stub: Stub) -> (Int) -> Key {
        let value = "\(version.ballot.counter).\(version.ballot.node.rawValue).\(version.sequence)"
        let start = prefix + "\(String(owner(key), radix: 16))/\(value)-\(stub.checksum)-\(stub.count)/".utf8
        // A backend may derive the partition from the key. The numbers below a million cover all slots.
        let tag = (0..<1_000_000).first { Key(unchecked: Array("\($0)".utf8)).partition(of: partitions) == partition }
        return { Key(unchecked: start + "\($0){\(tag ?? 0)}".utf8) }
    }
}
