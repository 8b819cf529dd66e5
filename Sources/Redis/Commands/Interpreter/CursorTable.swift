import KVProtocols

/// Maps the numeric cursors of SCAN, HSCAN, SSCAN and ZSCAN to positions. It is bounded and in memory only. An unknown
/// cursor restarts its iteration, which repeats elements but misses none.
package final class CursorTable {
    private static let maximumBytes = 4 << 20

    private var current: [UInt64: Bytes] = [:]
    private var previous: [UInt64: Bytes] = [:]
    private var bytes = 0
    private var random: SplitMix64

    package init(seed: UInt64) { random = SplitMix64(seed: seed) }

    /// The cursor for a position, or 0 for the end. It is below 2^46, so that Lua prints it exactly.
    package func cursor(for position: Bytes?) -> UInt64 {
        guard let position else { return 0 }
        if bytes > Self.maximumBytes { (previous, current, bytes) = (current, [:], 0) }
        let cursor = random.next() >> 18 | 1
        current[cursor] = position
        bytes += position.count + 64
        return cursor
    }

    /// `nil` means the start.
    package func position(of cursor: UInt64) -> Bytes? { current[cursor] ?? previous[cursor] }
}
