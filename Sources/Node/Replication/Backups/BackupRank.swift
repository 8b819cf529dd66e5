/// The priority of a backup scan, which decides which scan is dropped when a node has too many.
package struct BackupRank: Comparable, Sendable {
    /// The idle time, in milliseconds, after which a scan counts as abandoned. An active client is never idle this
    /// long.
    private static let abandonmentTimeout: UInt64 = 10_000

    private let priority: Int
    /// Identifies the client's read-only token, if it has one.
    private let readOnlyTokenID: UInt64?
    var lastUsedAt: UInt64

    /// Clients with write permission rank above read-only tokens. Within each group, scans of all keys rank higher.
    package init(_ request: BackupRequest, now: UInt64) {
        priority = (request.cursor == .startForWriter ? 2 : 0) + (request.prefix.isEmpty ? 1 : 0)
        readOnlyTokenID = request.cursor.flatMap { $0.isStart && $0 != .startForWriter ? $0.offset : nil }
        lastUsedAt = now
    }

    package var isReadOnly: Bool { readOnlyTokenID != nil }

    package static func < (one: BackupRank, other: BackupRank) -> Bool {
        (one.priority, one.lastUsedAt) < (other.priority, other.lastUsedAt)
    }

    /// Enforces that one read-only token gets at most half of a node's scans. If a new scan with this rank would exceed
    /// that share, returns the token's running scans, and the new scan may replace only one of those. Otherwise returns
    /// `nil`.
    package func tokenScansIfAtQuota(among running: [BackupRank], limit: Int) -> [BackupRank]? {
        guard readOnlyTokenID != nil, case let tokenScans = running.filter({ $0.readOnlyTokenID == readOnlyTokenID }),
            tokenScans.count >= limit - limit / 2
        else { return nil }
        return tokenScans
    }

    /// Whether a new scan with this rank may replace `other`.
    package func mayReplace(_ other: BackupRank) -> Bool {
        other.priority < priority
            || other.priority == priority && lastUsedAt >= other.lastUsedAt + Self.abandonmentTimeout
    }
}
