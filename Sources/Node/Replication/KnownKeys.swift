import KVProtocols

/// The keys whose committed record a leader knows to be in its own store (rule 3).
struct KnownKeys: Sendable {
    /// Every key is known to be chosen in every member set in force.
    private(set) var isComplete = false
    /// The keys that are known so far. Empty once `isComplete` is set.
    private var learned: Set<Key> = []
    /// The keys whose local record is corrupt. They are unknown even if the partition is complete.
    private var damaged: Set<Key> = []

    var damagedCount: Int { damaged.count }

    func contains(_ key: Key) -> Bool { isComplete ? !isDamaged(key) : learned.contains(key) }

    func isDamaged(_ key: Key) -> Bool { !damaged.isEmpty && damaged.contains(key) }

    mutating func insert(_ key: Key) {
        if !isComplete { learned.insert(key) }
        if !damaged.isEmpty { damaged.remove(key) }
    }

    mutating func markDamaged(_ key: Key) {
        damaged.insert(key)
        learned.remove(key)
    }

    mutating func complete() {
        isComplete = true
        learned = []
    }

    func checkInvariants() -> [String] {
        guard !learned.isEmpty else { return [] }
        var check = Invariants()
        check.require(!isComplete, else: "a complete partition still tracks individual keys")
        check.require(damaged.isDisjoint(with: learned), else: "a corrupt key is marked as known")
        return check.violations
    }
}
