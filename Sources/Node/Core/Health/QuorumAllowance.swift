import KVStorage

/// Meters the values that a full disk stores because their quorum depends on it.
///
/// The storage's figures lag behind, so recent values are subtracted from them.
struct QuorumAllowance {
    /// Longer than the interval at which free space is measured.
    private static let settleMilliseconds: UInt64 = 3_000

    private var recentBytes: Int = 0
    private var takenAt: UInt64 = 0

    /// Returns whether the journal has space for the bytes, and counts them if so.
    mutating func take(_ bytes: Int, from storage: NodeStorage, now: UInt64) -> Bool {
        guard !storage.isJournalRejected else { return false }
        if now >= takenAt + Self.settleMilliseconds { recentBytes = 0 }
        guard recentBytes + bytes <= storage.journalSpaceForValues else { return false }
        (recentBytes, takenAt) = (recentBytes + bytes, now)
        return true
    }
}
