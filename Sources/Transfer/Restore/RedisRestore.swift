import KVClient
import KVEssentials
import KVProtocols

/// Keeps a restore from leaving a Redis database unusable, and keeps Redis clients from seeing a partly restored
/// database.
final class RedisRestore {
    private let target: RestoreTarget
    private let scope: RestoreScope
    private let mode: RestoreMode
    private let pause: RedisPause
    /// For each database that this run has paused, the root record that its marker replaced.
    private(set) var pausedRoots: [String: RestoreTarget.StoredEntry?] = [:]

    init(_ target: RestoreTarget, _ scope: RestoreScope, _ rules: RestoreRules) {
        self.target = target
        self.scope = scope
        mode = rules.mode
        pause = RedisPause(
            target: target, marker: RedisRecord.marker(restoreID: rules.restoreID, runID: .random(in: 0...UInt64.max)))
    }

    static func displayName(_ database: String) -> String { "the Redis database \(database.dropFirst().dropLast())" }

    /// Whether the record is the root of a paused database. Changing it would end the pause, so `resumeAll` does that.
    func isPausedRoot(_ record: RedisRecord?) -> Bool {
        record.map { $0.role == .root && pausedRoots.keys.contains($0.database) } ?? false
    }

    /// Returns the databases that cannot be merged with the snapshot, each with the cause. Redis keys that are stored
    /// as a single record can be merged like ordinary keys. The root record and the records with the role `structure`
    /// must either be absent from the cluster or equal the snapshot's.
    func conflicts(in comparison: RestoreComparison) -> [(database: String, cause: String)] {
        guard mode != .replace else { return [] }
        return wholeDatabases(in: comparison).compactMap { name in
            guard let stored = comparison.storedDatabases[name] else { return nil }
            if !stored.isResuming, stored.root.flatMap({ RedisRecord.restoreID(inRoot: $0.value) }) != nil {
                return (name, "another restore of it is running or was interrupted")
            }
            let hasOtherRoot: Bool = !stored.isResuming && stored.root?.value != comparison.databases[name]?.root?.value
            guard stored.hasChangedStructure || hasOtherRoot && (stored.root != nil || stored.hasChangedRecords) else {
                return nil
            }
            return (
                name,
                "it has changed since the snapshot, and mixing the two states would hide keys or corrupt collections"
            )
        }
    }

    /// Returns the error for the first database that cannot be merged with the snapshot.
    func conflictRejection(in comparison: RestoreComparison) -> TransferError? {
        conflicts(in: comparison).first.map { name, cause in
            Self.error(
                name, cause,
                "To return it to the snapshot, use --replace --prefix '\(name)'. To restore other keys, pass their --prefix"
            )
        }
    }

    /// Returns an error if the restore would write only a part of a database whose records depend on each other.
    func partialRejection(in comparison: RestoreComparison) async throws -> TransferError? {
        for (name, database) in comparison.databases.sorted(by: { $0.key < $1.key }) {
            if !scope.containsAll(of: name) {
                let root: RedisRecord? = try await fetchRoot(of: name)
                guard database.hasDependentRecords || root?.isDependent == true else { continue }
                return Self.error(
                    name, "the prefix covers only a part of it, and its records depend on each other",
                    "Save and restore the whole prefix '\(name)'")
            }
            guard let size = database.largestStructureRecord,
                let reason = try await target.rejectionReason(forValueSize: size)
            else { continue }
            return Self.error(
                name, "the cluster rejects a part of a collection, \(ImportReport.quoted(size.key.bytes)): \(reason)",
                "Raise limits.max_value_bytes to at least \(size.length)")
        }
        return nil
    }

    func pauseAll(in comparison: RestoreComparison) async throws {
        // A binary that was built without the Redis package trait has no marker.
        guard !pause.marker.isEmpty else { return }
        let certain: [String] = wholeDatabases(in: comparison)
        let names: [String] =
            mode == .replace ? comparison.databases.keys.filter(scope.containsAll).sorted() : certain
        // Without `--replace`, require free space first. The pause marker can be written even to a full disk, but such
        // a restore deletes nothing to free space, so the database would stay paused.
        for name in names where mode != .replace {
            try await target.requireSpace(inPartitionOf: RedisRecord.rootKey(of: name))
        }
        for name in certain {
            target.context.note(
                "\(Self.displayName(name)) returns LOADING until the restore has finished; if it stops, run it again")
        }
        let roots = try await RestoreTarget.mapConcurrently(names) { [pause] in try await pause.begin($0) }
        pausedRoots = Dictionary(uniqueKeysWithValues: zip(names, roots))
    }

    /// Ends the pauses, and leaves the databases as they were.
    func cancelPauses() async throws {
        for (name, root) in pausedRoots { _ = try await pause.end(name, root: root?.entry) }
    }

    /// Resumes the paused databases by writing the snapshot's root records, except for the databases in `corrupt`.
    /// - Returns: a message for each database that is not restored.
    func resumeAll(_ databases: [String: SnapshotSurvey.Database], except corrupt: Set<String>) async throws -> [String]
    {
        // Keep a corrupt database paused only if it certainly belongs to Redis. Remove the marker from any other,
        // because its keys may belong to HTTP clients and only look like those of a Redis database.
        let stillPaused: [String] = pausedRoots.keys.filter {
            corrupt.contains($0) && databases[$0]?.isCertainlyRedis == true
        }
        let names: [String] = Set(pausedRoots.keys).subtracting(stillPaused).sorted()
        let wasPausedThroughout: [Bool] = try await RestoreTarget.mapConcurrently(names) { [pause] in
            try await pause.end($0, root: databases[$0]?.root)
        }
        let remedy: String = "run the restore again with --replace"
        return stillPaused.sorted().map { "\(Self.displayName($0)) is incomplete and still returns LOADING; \(remedy)" }
            + zip(names, wasPausedThroughout).filter { !$1 }.map {
                "\(Self.displayName($0.0)) may be corrupt, because another restore or client changed its root; \(remedy)"
            }
    }

    /// The databases that certainly belong to Redis, and that the restore covers completely.
    private func wholeDatabases(in comparison: RestoreComparison) -> [String] {
        comparison.databases.filter { scope.containsAll(of: $0) && $1.isCertainlyRedis }.keys.sorted()
    }

    private func fetchRoot(of database: String) async throws -> RedisRecord? {
        let key: Key = RedisRecord.rootKey(of: database)
        return try await target.retrying(key) {
            do throws(StoreError) { return try await target.get(key).flatMap { RedisRecord($0.entry) } } catch {
                // The token of a dry run may be limited to keys of an HTTP client that only look like Redis's.
                guard error.code == "forbidden" else { throw error }
                return nil
            }
        }
    }

    private static func error(_ database: String, _ cause: String, _ remedy: String) -> TransferError {
        TransferError(.error, "cannot restore \(displayName(database)): \(cause). \(remedy)")
    }
}
