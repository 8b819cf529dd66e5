/// A summary of the record versions in one replica of a partition. For each bucket of keys, it holds the sum, modulo
/// 2^64, of a keyed hash of (key, version). Sums are independent of order, so each put and purge can update them
/// incrementally. Equal digests imply equal content, with a collision probability of about 2^-64 per bucket.
///
/// The hash is SipHash-2-4 (Aumasson and Bernstein, 2012), keyed with a number derived from the cluster's name.
public struct PartitionDigest: Hashable, Sendable, Codable {
    public static let bucketCount = 64

    /// Exactly `bucketCount` sums.
    public private(set) var buckets: [UInt64]

    public init() {
        buckets = [UInt64](repeating: 0, count: PartitionDigest.bucketCount)
    }

    /// `nil` unless there are exactly `bucketCount` sums.
    public init?(buckets: [UInt64]) {
        guard buckets.count == PartitionDigest.bucketCount else { return nil }
        self.buckets = buckets
    }

    /// The bucket of a key: the top six bits of its CRC32C.
    public static func bucket(of key: Key) -> Int {
        Int(CRC32C.checksum(key.bytes) >> 26)
    }

    /// Updates the digest when `key` changes from version `old` to `new`. `nil` means that the key is absent.
    /// O(key length).
    public mutating func update(_ key: Key, from old: Version?, to new: Version?, seed: UInt64) {
        let bucket = PartitionDigest.bucket(of: key)
        let keyHash = PartitionDigest.hashKey(key, seed: seed)
        let removed: UInt64 = old.map { PartitionDigest.finishHash(keyHash, $0) } ?? 0
        let added: UInt64 = new.map { PartitionDigest.finishHash(keyHash, $0) } ?? 0
        buckets[bucket] &+= added &- removed
    }

    /// A bit mask of the buckets in which the two digests differ.
    public func differing(from other: PartitionDigest) -> UInt64 {
        var bits: UInt64 = 0
        for bucket in 0..<PartitionDigest.bucketCount where buckets[bucket] != other.buckets[bucket] {
            bits |= 1 << UInt64(bucket)
        }
        return bits
    }

    public static func hash(_ key: Key, _ version: Version, seed: UInt64) -> UInt64 {
        finishHash(hashKey(key, seed: seed), version)
    }

    private static func hashKey(_ key: Key, seed: UInt64) -> SipHash {
        var hash = SipHash(key0: seed, key1: 0x6b76_2d64_6967_6573)
        hash.absorb(key.bytes)
        return hash
    }

    private static func finishHash(_ keyHash: SipHash, _ version: Version) -> UInt64 {
        var hash: SipHash = keyHash
        hash.absorb(version.ballot.counter)
        hash.absorb(UInt64(version.ballot.node.rawValue))
        hash.absorb(version.sequence)
        return hash.finish()
    }
}
