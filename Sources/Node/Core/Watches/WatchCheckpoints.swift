import KVProtocols

/// Stores watch checkpoints: encoded cursors that are too long for an event ID. The event ID then contains the
/// checkpoint's ID instead of the cursor (see `WatchIDEncoder`). Checkpoints come from this node's watches and those of
/// its peers. They are kept in memory only, because a missing checkpoint merely makes the watch reset.
///
/// The lowest byte of a checkpoint's ID selects its pool: 0 for clients that may write, and otherwise a hash of the
/// read-only token's name. When all pools together exceed their limit, checkpoints are evicted from the largest pool
/// other than pool 0, so a read-only token that creates many checkpoints evicts only its own.
struct WatchCheckpoints {
    /// A pool of checkpoints, in two generations. Evicting the older one approximates LRU eviction, because open
    /// watches save their checkpoint again every few seconds, which puts it into the recent generation.
    private struct Pool {
        var recent: [UInt64: [UInt8]] = [:]
        var older: [UInt64: [UInt8]] = [:]
        var recentBytes: Int = 0
        var olderBytes: Int = 0

        var bytes: Int { recentBytes + olderBytes }

        mutating func evictOlderGeneration() { self = Pool(older: recent, olderBytes: recentBytes) }
    }

    /// The bytes charged for each entry in addition to its cursor. This also bounds the number of tiny entries.
    private static let entryOverheadBytes: Int = 128

    private let maximumPoolBytes: Int
    private var pools: [UInt64: Pool] = [:]

    /// - Parameter maximumBytes: the limit for each pool. The limit for all pools together is twice as high.
    init(maximumBytes: Int = 32 << 20) { maximumPoolBytes = maximumBytes }

    /// Returns a random checkpoint ID in the pool of the client's token.
    /// - Parameter readOnlyToken: the name of the client's token if it is read-only; `nil` if the client may write.
    static func newID(readOnlyToken: String?) -> UInt64 {
        let pool: UInt64 = readOnlyToken.map { 1 + UInt64(CRC32C.checksum(Array($0.utf8))) % 255 } ?? 0
        return UInt64.random(in: 1..<1 << 55) << 8 | pool
    }

    subscript(id: UInt64) -> [UInt8]? { pools[id & 0xFF].flatMap { $0.recent[id] ?? $0.older[id] } }

    mutating func save(_ cursor: [UInt8], as id: UInt64) {
        let cost: Int = cursor.count + Self.entryOverheadBytes
        guard pools[id & 0xFF]?.recent[id] == nil, cost <= maximumPoolBytes / 2 else { return }
        var pool: Pool = pools.removeValue(forKey: id & 0xFF) ?? Pool()
        if pool.recentBytes + cost > maximumPoolBytes / 2 { pool.evictOlderGeneration() }
        pool.recent[id] = cursor
        pool.recentBytes += cost
        pools[id & 0xFF] = pool
        while pools.values.reduce(0, { $0 + $1.bytes }) > 2 * maximumPoolBytes,
            let largest = pools.lazy.filter({ $0.key != 0 }).max(by: {
                ($0.value.bytes, $0.key) < ($1.value.bytes, $1.key)
            })?.key
        {
            pools[largest]?.evictOlderGeneration()
        }
    }
}
