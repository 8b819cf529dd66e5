import KVProtocols

/// Gives WATCH a version for keys that do not exist, so that EXEC notices a key that was created and removed again.
/// Such a key may leave no record: its tombstone is purged, and is never written if one group commit has both commands.
///
/// The table is in the leader's memory. A version that it does not have aborts the transaction, so forgetting is safe.
package final class AbsentKeyWatches {
    /// It names no space, because FLUSHDB does not change an absent key.
    package struct Target: Hashable {
        let database: Int
        let key: Bytes

        package init(_ key: Bytes, in database: Int) { (self.database, self.key) = (database, key) }
    }

    /// The leader is not told of UNWATCH, so a key is forgotten after one to two times this many bytes of later keys.
    package static let generationBytes: Int = 8 << 20
    private static let bytesPerEntry: Int = 96

    private var recent: [Target: UInt64] = [:]
    private var older: [Target: UInt64] = [:]
    private var recentBytes: Int = 0
    private var lastNumber: UInt64

    /// Creates an empty table.
    /// - Parameter seed: must differ for each leadership, so that a version of another leader matches nothing.
    package init(seed: UInt64) { lastNumber = seed }

    /// Returns the version of an absent key, which stays the same until the key is forgotten.
    package func watch(_ target: Target) -> Version {
        if let number = recent[target] { return Self.version(number) }
        lastNumber &+= 1
        let number: UInt64 = older.removeValue(forKey: target) ?? lastNumber
        if recentBytes >= Self.generationBytes { (older, recent, recentBytes) = (recent, [:], 0) }
        recent[target] = number
        recentBytes += target.key.count + Self.bytesPerEntry
        return Self.version(number)
    }

    package func version(of target: Target) -> Version? { (recent[target] ?? older[target]).map(Self.version) }

    /// Call this for the keys that a group commit may have created.
    package func forget(_ targets: Set<Target>) {
        for target in targets { (recent[target], older[target]) = (nil, nil) }
    }

    package func forgetAll() { (older, recent, recentBytes) = ([:], [:], 0) }

    /// No leader has this ballot, so the version differs from that of every record.
    private static func version(_ number: UInt64) -> Version {
        Version(ballot: Ballot(counter: 0, node: NodeID(1)), sequence: number)
    }
}
