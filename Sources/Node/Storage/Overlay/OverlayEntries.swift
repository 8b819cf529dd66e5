import KVProtocols

/// The entries of one partition in one generation of the write buffer (`OverlayGeneration`).
///
/// A single dictionary with hundreds of thousands of entries would block the event loop whenever it grows. The keys
/// beyond the first `maxUnshardedCount` therefore go into smaller dictionaries (shards), which grow one at a time.
struct OverlayEntries: Sendable {
    typealias Table = [OverlayKey: OverlayEntry]

    /// A key and its entry. This is a struct because arrays copy and free tuples through calls into the Swift runtime.
    struct Item: Sendable {
        let key: OverlayKey
        let entry: OverlayEntry
    }

    /// The number of keys that the first dictionary holds, which is the capacity of a dictionary with 32,768 buckets.
    static let maxUnshardedCount: Int = 24_576
    private static let shardCount: Int = 48

    private var unsharded: Table = [:]
    private var shards: [Table] = []

    var count: Int { shards.reduce(unsharded.count) { $0 + $1.count } }

    /// All entries, in no particular order.
    var all: [Item] {
        var all: [Item] = []
        all.reserveCapacity(count)
        for table in [unsharded] + shards {
            for (key, value) in table { all.append(Item(key: key, entry: value)) }
        }
        return all
    }

    subscript(key: OverlayKey) -> OverlayEntry? {
        unsharded[key] ?? (shards.isEmpty ? nil : shards[Self.shard(of: key)][key])
    }

    /// Sets the key's entry, and returns the entry that it replaces.
    mutating func set(_ key: OverlayKey, _ entry: OverlayEntry) -> OverlayEntry? {
        if unsharded.count < Self.maxUnshardedCount { return unsharded.updateValue(entry, forKey: key) }
        if let index = unsharded.index(forKey: key) { return exchange(&unsharded.values[index], with: entry) }
        if shards.isEmpty { shards = Array(repeating: [:], count: Self.shardCount) }
        return shards[Self.shard(of: key)].updateValue(entry, forKey: key)
    }

    /// Returns the index of the key's shard. Squaring gives the first shard about twice as many keys as the last. The
    /// sizes differ on purpose: shards of equal size would all grow in the same turn of the event loop.
    private static func shard(of key: OverlayKey) -> Int {
        let position: Int = 1_024 + Int(key.key.cachedHash % 1_024)
        return position * position / 65_536 - 16
    }
}
