import KVProtocols

/// The keys of one partition whose records in the backend fail verification, from when the scrub or a listing found
/// them until the records are replaced. Confined to the core's thread.
///
/// Until then their versions count as unknown, even where the header is readable: the partition's digest therefore
/// differs from that of the other members, walks show the keys as damaged, and the leader sends its records.
struct DamagedKeys {
    /// Further damaged keys are left to the next pass of the scrub.
    static let limit = 4_096

    private(set) var keys: Set<Key> = []
    /// The keys that were in `keys` before, up to the same limit.
    private(set) var replaced: Set<Key> = []

    /// Returns `false` when the key is present already, or the limit is reached.
    mutating func insert(_ key: Key) -> Bool {
        keys.count < DamagedKeys.limit && keys.insert(key).inserted
    }

    /// Returns whether the key was present.
    mutating func remove(_ key: Key) -> Bool {
        guard !keys.isEmpty, keys.remove(key) != nil else { return false }
        if replaced.count < DamagedKeys.limit { replaced.insert(key) }
        return true
    }

    mutating func removeAll() { self = DamagedKeys() }

    func contains(_ key: Key) -> Bool { !keys.isEmpty && keys.contains(key) }
}
