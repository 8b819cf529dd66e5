/// The encoded cursors that short watch IDs refer to, from this node's watches and those of its peers. They are kept in
/// memory only, because a missing one merely causes a reset.
///
/// The checkpoints of read-only tokens have odd numbers and their own pool, so they cannot evict those of others.
struct WatchCheckpoints {
    private struct Pool {
        /// Also bounds the number of entries, if they are tiny.
        private static let overhead = 128

        let maximumBytes: Int
        /// Two generations approximate LRU eviction: open watches save their checkpoint again every few seconds.
        private var recent: [UInt64: [UInt8]] = [:]
        private var older: [UInt64: [UInt8]] = [:]
        private var recentBytes = 0

        init(maximumBytes: Int) { self.maximumBytes = maximumBytes }

        subscript(id: UInt64) -> [UInt8]? { recent[id] ?? older[id] }

        mutating func save(_ cursor: [UInt8], as id: UInt64) {
            let cost = cursor.count + Self.overhead
            guard recent[id] == nil, cost <= maximumBytes / 2 else { return }
            if recentBytes + cost > maximumBytes / 2 { (older, recent, recentBytes) = (recent, [:], 0) }
            recent[id] = cursor
            recentBytes += cost
        }
    }

    private var pools: [Pool]

    /// - Parameter maximumBytes: of each pool.
    init(maximumBytes: Int = 32 << 20) { pools = Array(repeating: Pool(maximumBytes: maximumBytes), count: 2) }

    static func newID(isReadOnly: Bool) -> UInt64 { UInt64.random(in: 1..<1 << 62) * 2 + (isReadOnly ? 1 : 0) }

    subscript(id: UInt64) -> [UInt8]? { pools[Int(id % 2)][id] }

    mutating func save(_ cursor: [UInt8], as id: UInt64) { pools[Int(id % 2)].save(cursor, as: id) }
}
