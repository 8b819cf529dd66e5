import KVProtocols

/// An in-memory index of the parts into which `SplittingBackend` has split long values. It lets a write find the parts
/// that it replaces without a backend lookup. After a failed batch, it may also list parts that do not exist.
struct PartIndex {
    /// The keys of the parts, by partition and by the hash of the key whose value they belong to (the owner).
    private var parts: [PartitionID: [UInt64: Set<Key>]] = [:]
    private(set) var count = 0

    var isEmpty: Bool { count == 0 }

    func keys(_ partition: PartitionID, _ ownerHash: UInt64) -> Set<Key> { parts[partition]?[ownerHash] ?? [] }

    mutating func insert(_ key: Key, _ partition: PartitionID, _ ownerHash: UInt64) {
        if parts[partition, default: [:]][ownerHash, default: []].insert(key).inserted { count += 1 }
    }

    mutating func remove(_ key: Key, _ partition: PartitionID, _ ownerHash: UInt64) {
        if parts[partition]?[ownerHash]?.remove(key) != nil { count -= 1 }
        if parts[partition]?[ownerHash]?.isEmpty == true { parts[partition]?[ownerHash] = nil }
    }

    mutating func wipe(_ partition: PartitionID) {
        count -= parts.removeValue(forKey: partition)?.values.reduce(0) { $0 + $1.count } ?? 0
    }
}
