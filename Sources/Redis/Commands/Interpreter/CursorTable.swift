import KVProtocols

/// Maps the numeric cursors of SCAN, HSCAN, SSCAN and ZSCAN to positions. The table is bounded and in memory only. An
/// unknown cursor restarts its iteration, which repeats elements but misses none.
///
/// The cursors are divided into pools, and a cursor is evicted only by cursors in the same pool. A cursor moves to
/// another pool once a client has used it, so the many steps of a fast iteration cannot evict the current cursor of a
/// slow iteration.
package final class CursorTable {
    /// A bounded map from cursors to positions. It keeps at least the newest `capacityBytes` bytes of positions, and at
    /// most twice that.
    private struct Pool {
        let capacityBytes: Int
        private var current: [UInt64: Bytes] = [:]
        private var previous: [UInt64: Bytes] = [:]
        private var bytes = 0

        init(capacityBytes: Int) { self.capacityBytes = capacityBytes }

        subscript(cursor: UInt64) -> Bytes? { current[cursor] ?? previous[cursor] }

        mutating func add(_ position: Bytes, as cursor: UInt64) {
            if bytes > capacityBytes { (previous, current, bytes) = (current, [:], 0) }
            current[cursor] = position
            bytes += position.count + 64
        }

        mutating func remove(_ cursor: UInt64) -> Bytes? {
            guard let position = current.removeValue(forKey: cursor) else {
                return previous.removeValue(forKey: cursor)
            }
            bytes -= position.count + 64
            return position
        }
    }

    private static let longPositionBytes = 1 << 10

    /// Whether the running request comes from a token that may only read.
    package var isServingReadOnlyToken = false
    /// The cursors that no client has used yet, in four pools: short positions, long positions, and the same two for
    /// read-only tokens.
    private var unusedPools: [Pool]
    /// The cursors that a client has used, in two pools, of which the second is for read-only tokens. They are needed
    /// only if a command is repeated with the same cursor.
    private var usedPools: [Pool]
    private var random: SplitMix64

    package init(seed: UInt64, capacityBytes: Int = 4 << 20) {
        unusedPools = [capacityBytes, capacityBytes / 2, capacityBytes / 2, capacityBytes / 4].map(Pool.init)
        usedPools = [capacityBytes / 4, capacityBytes / 4].map(Pool.init)
        random = SplitMix64(seed: seed)
    }

    /// Stores a position and returns a new cursor for it. Returns 0 for `nil`, which means the end of the iteration.
    /// Cursors are below 2^46, so that Lua prints them exactly.
    package func cursor(for position: Bytes?) -> UInt64 {
        guard let position else { return 0 }
        let cursor = random.next() >> 18 | 1
        unusedPools[(isServingReadOnlyToken ? 2 : 0) + (position.count > Self.longPositionBytes ? 1 : 0)].add(
            position, as: cursor)
        return cursor
    }

    /// Returns the cursor's position, and marks the cursor as used. `nil` means the start of the iteration.
    package func position(of cursor: UInt64) -> Bytes? {
        for index in unusedPools.indices {
            guard let position = unusedPools[index].remove(cursor) else { continue }
            usedPools[index / 2].add(position, as: cursor)
            return position
        }
        return usedPools[0][cursor] ?? usedPools[1][cursor]
    }
}
