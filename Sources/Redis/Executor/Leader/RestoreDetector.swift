import KVProtocols

/// Detects that a restore has changed the root. A restore writes over HTTP, so no command would wake the blocked
/// clients or notify the reclaimer of the new tasks. Times are in milliseconds.
struct RestoreDetector {
    private static let interval: UInt64 = 1_000

    private var version: Version?
    private var hasBaseline = false
    private var dueAt: UInt64 = 0

    func isDue(now: UInt64) -> Bool { now >= dueAt }

    /// Resets the baseline. Call this after a group commit that wrote the root.
    mutating func expectOwnChange() { (hasBaseline, dueAt) = (false, 0) }

    /// - Parameter root: the version of the root's record or tombstone.
    mutating func hasChanged(_ root: Result<Version?, any Error>, now: UInt64) -> Bool {
        dueAt = now + Self.interval
        // Ignore a read error, because commands report an unreadable root.
        guard case .success(let current) = root else { return false }
        defer { (version, hasBaseline) = (current, true) }
        return hasBaseline && current != version
    }
}
