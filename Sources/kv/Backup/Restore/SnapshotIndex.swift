import KVProtocols

/// An in-memory index for comparing the target cluster with a snapshot. For each key of the snapshot, it stores hashes
/// of the key and of the value that the target should hold. The hash seed differs in each process, so running the
/// command again resolves a collision.
struct SnapshotIndex {
    enum Comparison {
        /// A key of the target matches the snapshot, has another value or expiry, or is not in the snapshot.
        case same, different, extra
        /// The key is not compared, because a problem with it has already been reported, or it may change legitimately.
        case ignored
    }

    private struct Item {
        var valueHash: Int
        var expiresAt: UInt64
        /// Whether the record has the role `RedisRecord.Role.structure`.
        var isStructure: Bool
        var isIgnored = false
        var lastSeenInScan: UInt32 = 0
    }

    /// A key that expires within this time may already be gone, because the cluster's clock can be ahead.
    private static let clockToleranceMilliseconds: UInt64 = 60_000

    private var itemsByKeyHash: [Int: Item] = [:]
    private var currentScan: UInt32 = 0

    mutating func add(_ entry: ImportEntry, isStructure: Bool) {
        itemsByKeyHash[entry.key.bytes.hashValue] = Item(
            valueHash: Self.hash(entry.value), expiresAt: entry.expiresAt, isStructure: isStructure)
    }

    mutating func remove(_ key: Key) { itemsByKeyHash[key.bytes.hashValue] = nil }
    mutating func ignore(_ key: Key) { itemsByKeyHash[key.bytes.hashValue]?.isIgnored = true }
    func isStructure(_ key: Key) -> Bool { itemsByKeyHash[key.bytes.hashValue]?.isStructure == true }

    /// Starts a new scan of the target. Every key counts as missing until it is passed to `compare`.
    mutating func beginScan() { currentScan &+= 1 }

    mutating func compare(_ stored: ImportEntry) -> Comparison {
        guard let index = itemsByKeyHash.index(forKey: stored.key.bytes.hashValue) else { return .extra }
        itemsByKeyHash.values[index].lastSeenInScan = currentScan
        let item: Item = itemsByKeyHash.values[index]
        if item.isIgnored { return .ignored }
        let hasSameExpiry: Bool = ImportWriter.expiryMatches(item.expiresAt, stored.expiresAt)
        return hasSameExpiry && item.valueHash == Self.hash(stored.value) ? .same : .different
    }

    /// The number of keys that the scan has not found. Unlike `missingCount`, it includes ignored keys and keys that
    /// are about to expire.
    var unseenCount: Int { itemsByKeyHash.values.count { $0.lastSeenInScan != currentScan } }

    func missingCount(now: UInt64) -> Int { itemsByKeyHash.values.count { isMissing($0, now: now) } }
    func isMissing(_ key: Key, now: UInt64) -> Bool {
        itemsByKeyHash[key.bytes.hashValue].map { isMissing($0, now: now) } ?? false
    }

    private func isMissing(_ item: Item, now: UInt64) -> Bool {
        item.lastSeenInScan != currentScan && !item.isIgnored
            && (item.expiresAt == 0 || item.expiresAt > now + Self.clockToleranceMilliseconds)
    }

    static func hash(_ value: [UInt8]) -> Int {
        var hasher = Hasher()
        value.withUnsafeBytes { hasher.combine(bytes: $0) }
        return hasher.finalize()
    }
}
