import KVProtocols

/// The keys of one partition whose records in the backend fail verification. A key is added when the scrub or a listing
/// finds its record corrupt, and removed when the record is replaced or purged. Confined to the core's thread.
///
/// Until a record is replaced, its version is treated as unknown, even if its header is readable. The partition's
/// digest therefore differs from those of the other replicas. When the leader then compares versions key by key (a
/// walk), this replica reports the keys as corrupt, and the leader sends its own records.
struct CorruptKeys {
    /// The maximum number of keys. Further corrupt keys are left to the next scrub pass.
    static let limit = 4_096

    private(set) var keys: Set<Key> = []
    /// The keys whose corrupt records have been replaced or purged; at most `limit` keys.
    private(set) var replaced: Set<Key> = []

    /// Adds a key. Returns `false` if the key is already present, or the limit is reached.
    mutating func insert(_ key: Key) -> Bool {
        keys.count < CorruptKeys.limit && keys.insert(key).inserted
    }

    /// Removes a key whose record was replaced. Returns whether the key was present.
    mutating func remove(_ key: Key) -> Bool {
        guard !keys.isEmpty, keys.remove(key) != nil else { return false }
        if replaced.count < CorruptKeys.limit { replaced.insert(key) }
        return true
    }

    mutating func removeAll() { self = CorruptKeys() }

    func contains(_ key: Key) -> Bool { !keys.isEmpty && keys.contains(key) }
}
