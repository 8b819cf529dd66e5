import DequeModule
import KVProtocols

/// The tombstones that a leader intends to purge, in the order in which they are due to be checked.
struct TombstoneQueue: Sendable {
    struct Candidate: Sendable {
        let key: Key
        let version: Version
        /// The members that have confirmed that they hold exactly this tombstone.
        var holders: Electorate.Set = 0
    }

    /// The maximum number of candidates, which is enough for 40,000 deletes per second. Each candidate waits in the
    /// queue twice: once before the members are queried, and once before it is purged. A `TombstoneSearch` finds the
    /// tombstones that do not fit.
    private static let maximumCount = 65_536

    private var candidates: [Key: Candidate] = [:]
    /// The keys of `candidates` in the order in which they are due, without duplicates.
    private var order: Deque<(key: Key, dueAt: UInt64)> = []

    /// Whether the queue has enough free space for the tombstones that a `TombstoneSearch` finds.
    var hasSpaceForSearch: Bool { candidates.count <= Self.maximumCount / 2 }

    /// Adds a candidate. Returns `false` if the queue is full.
    @discardableResult
    mutating func add(_ candidate: Candidate, dueAt: UInt64) -> Bool {
        if let queued = candidates[candidate.key] {
            if queued.version < candidate.version { candidates[candidate.key] = candidate }
            return true
        }
        guard candidates.count < Self.maximumCount else { return false }
        candidates[candidate.key] = candidate
        order.append((candidate.key, dueAt))
        return true
    }

    mutating func confirm(_ key: Key, _ version: Version, by member: Electorate.Set) {
        if candidates[key]?.version == version { candidates[key]?.holders |= member }
    }

    /// Whether at least `count` candidates are due. O(1).
    func hasDueCandidates(_ count: Int, now: UInt64) -> Bool {
        order.count >= count && order[count - 1].dueAt <= now
    }

    /// Removes and returns up to `limit` candidates that are due, in ascending order of key.
    mutating func takeDue(limit: Int, now: UInt64) -> [Candidate] {
        var due: [Candidate] = []
        while due.count < limit, hasDueCandidates(1, now: now) {
            if let candidate = candidates.removeValue(forKey: order.removeFirst().key) { due.append(candidate) }
        }
        if order.isEmpty { self = TombstoneQueue() }
        return due.sorted { $0.key < $1.key }
    }
}
