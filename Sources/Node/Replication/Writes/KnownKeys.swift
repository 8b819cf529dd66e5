import KVProtocols

/// The keys that a leader *knows*: it has established that their chosen record is in its own store (protocol rule 3).
struct KnownKeys: Sendable {
    /// Whether the leader knows every key, and each record is chosen in every active member set.
    private(set) var isComplete = false
    /// The keys that are known so far. Empty once `isComplete` is set.
    private var knownSoFar: Set<Key> = []
    /// The keys whose local record is corrupt. They are unknown even if `isComplete` is set.
    private var corrupt: Set<Key> = []

    var corruptCount: Int { corrupt.count }

    func contains(_ key: Key) -> Bool { isComplete ? !isCorrupt(key) : knownSoFar.contains(key) }

    func isCorrupt(_ key: Key) -> Bool { !corrupt.isEmpty && corrupt.contains(key) }

    mutating func insert(_ key: Key) {
        if !isComplete { knownSoFar.insert(key) }
        if !corrupt.isEmpty { corrupt.remove(key) }
    }

    mutating func markCorrupt(_ key: Key) {
        corrupt.insert(key)
        knownSoFar.remove(key)
    }

    mutating func markComplete() {
        isComplete = true
        knownSoFar = []
    }

    func checkInvariants() -> [String] {
        guard !knownSoFar.isEmpty else { return [] }
        var check = Invariants()
        check.require(!isComplete, else: "a complete partition still tracks individual keys")
        check.require(corrupt.isDisjoint(with: knownSoFar), else: "a corrupt key is marked as known")
        return check.violations
    }
}
