import KVProtocols

/// Detects that a restore has changed a database's root record, by checking the record's version periodically. A
/// restore writes over HTTP and runs no Redis command, so nothing else would wake the blocked clients or notify the
/// reclaimer of the restored reclaim tasks. Times are in milliseconds.
struct RestoreDetector {
    private static let checkInterval: UInt64 = 1_000

    private var baselineVersion: Version?
    private var hasBaseline = false
    private var nextCheckAt: UInt64 = 0

    func isDue(now: UInt64) -> Bool { now >= nextCheckAt }

    /// Discards the baseline, so that the executor's own write is not mistaken for a restore. Call this after a group
    /// commit that wrote the root.
    mutating func resetBaseline() { (hasBaseline, nextCheckAt) = (false, 0) }

    /// Returns whether the root's version differs from the baseline, and makes that version the new baseline.
    /// - Parameter root: the version of the root's record or tombstone.
    mutating func hasChanged(_ root: Result<Version?, any Error>, now: UInt64) -> Bool {
        nextCheckAt = now + Self.checkInterval
        // Ignore a read error, because commands report an unreadable root.
        guard case .success(let current) = root else { return false }
        defer { (baselineVersion, hasBaseline) = (current, true) }
        return hasBaseline && current != baselineVersion
    }
}
