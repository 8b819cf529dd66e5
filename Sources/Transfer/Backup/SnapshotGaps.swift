import KVEssentials
package import KVSnapshot

/// What an intact snapshot lacks. Such a snapshot must not pass for a good backup, because a rotation would then delete
/// the ones that have the missing keys.
package struct SnapshotGaps {
    var lostPartitions: [Int] = []
    var roots = MarkedRoots()
    private let prefix: String

    init(prefix: String) { self.prefix = prefix }

    /// Reads and verifies the rest of a snapshot.
    package init(verifying reader: inout SnapshotReader) throws {
        var roots = MarkedRoots()
        try reader.verify { roots.add($0, of: 0) }
        self.roots = roots
        prefix = reader.head.prefix
        lostPartitions = reader.head.lostPartitions ?? []
    }

    /// `nil` if nothing is missing.
    package var failure: TransferError? {
        var problems: [String] = roots.beingRestored.map {
            "\(RedisRestore.displayName($0)) is being restored in it; finish the restore and save again"
        }
        for database in roots.withDependentRecords.sorted() where !database.utf8.starts(with: prefix.utf8) {
            problems.append(
                "it has only a part of \(RedisRestore.displayName(database)), whose records depend on each other; save "
                    + "the whole database with --prefix '\(database)'")
        }
        if !lostPartitions.isEmpty {
            problems.append(
                "it lacks the keys that a recovery has lost in the partitions \(Wording.ranges(lostPartitions)); keep "
                    + "an earlier snapshot, and restore it as `kv status` shows")
        }
        guard !problems.isEmpty else { return nil }
        return TransferError(
            .error, "the snapshot is intact, but not a complete backup:\n  \(problems.joined(separator: "\n  "))")
    }
}
