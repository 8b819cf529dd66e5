import KVProtocols

/// The progress of a leader's scan for tombstones that are not in its `TombstoneQueue`. The first pass finds the
/// tombstones of earlier leaders. Another pass follows whenever a tombstone could not be queued.
struct TombstoneSearch: Sendable {
    /// The next page starts after this key.
    private(set) var lastScannedKey: Key?
    private var isRunning = true
    /// When the last page was read.
    private var lastPageAt: UInt64 = 0
    /// Whether the last page had tombstones, so that more are likely to follow.
    private var foundTombstones = false
    private var needsAnotherPass = false

    var expectsTombstones: Bool { foundTombstones || needsAnotherPass }

    mutating func requestPass() { needsAnotherPass = true }

    /// Starts a requested pass if none is running. Returns whether a page should be read now.
    mutating func poll(now: UInt64, interval: UInt64) -> Bool {
        if isRunning { return foundTombstones || now >= lastPageAt + interval }
        if needsAnotherPass {
            self = TombstoneSearch()
            lastPageAt = now
        }
        return false
    }

    /// Advances past a page. The pass ends after the last page, or after a page that could not be read (`nil`).
    mutating func advance(past page: WalkPage?, now: UInt64) {
        lastScannedKey = page?.next
        isRunning = lastScannedKey != nil
        lastPageAt = now
        foundTombstones = page?.entries.isEmpty == false
    }
}
