/// Decides which scan gives way when a node has too many.
package struct BackupRank: Comparable, Sendable {
    /// A client that downloads is never idle for this many milliseconds.
    private static let abandonedAfter: UInt64 = 10_000

    private let priority: Int
    var usedAt: UInt64

    /// Writers come before read-only tokens, and among both, scans of all keys come first.
    package init(_ request: BackupRequest, now: UInt64) {
        priority = (request.cursor == .writerStart ? 2 : 0) + (request.prefix.isEmpty ? 1 : 0)
        usedAt = now
    }

    package static func < (one: BackupRank, other: BackupRank) -> Bool {
        (one.priority, one.usedAt) < (other.priority, other.usedAt)
    }

    /// Whether a new scan with this rank may take the place of the other.
    package func displaces(_ other: BackupRank) -> Bool {
        other.priority < priority || other.priority == priority && usedAt >= other.usedAt + Self.abandonedAfter
    }
}
