import KVClient
import KVEssentials
import KVProtocols
import KVSnapshot

/// Keeps a restore from leaving a Redis database unusable, and keeps Redis clients from seeing a partly restored
/// database.
final class RedisRestore {
    private let target: RestoreTarget
    private let survey: SnapshotSurvey
    private let mode: RestoreMode
    private let restoreID: UInt64
    private let pause: RedisPause
    /// The Redis databases in the snapshot, and with `--replace` also those in the target, by their key prefixes.
    private var databases: [String: SnapshotSurvey.Database]
    private(set) var pausedDatabases: Set<String> = []

    /// - Parameter snapshotID: a number that identifies the snapshot, so that a repeated restore recognizes the pause
    ///   markers of its interrupted earlier run.
    init(_ target: RestoreTarget, _ survey: SnapshotSurvey, mode: RestoreMode, snapshotID: UInt64) {
        self.target = target
        self.survey = survey
        self.mode = mode
        databases = survey.databases
        restoreID = snapshotID << 1 | (mode == .replace ? 1 : 0)
        pause = RedisPause(
            target: target, marker: RedisRecord.marker(restoreID: restoreID, runID: .random(in: 0...UInt64.max)))
    }

    static func displayName(_ database: String) -> String { "the Redis database \(database.dropFirst().dropLast())" }

    /// Takes a record that exists in the target into account in `databases`. With `--replace`, call it for each Redis
    /// record of the target that the restore covers.
    func add(targetRecord record: RedisRecord) { databases[record.database, default: .init()].add(record) }

    /// Whether the record belongs to a Redis database that is being restored without a pause. A client or the
    /// database's background cleanup may change such a record while the restore runs.
    func mayChangeDuringRestore(_ record: RedisRecord) -> Bool {
        databases[record.database]?.isCertainlyRedis == true && !pausedDatabases.contains(record.database)
            && isFullyInScope(record.database)
    }

    /// Skips the databases that cannot be merged with the snapshot, so that they do not block the other keys.
    /// - Returns: a message for each skipped database.
    func skipConflictingDatabases(of source: RestoreSource) async throws -> [String] {
        var messages: [String: String] = [:]
        for name in databases.keys where isFullyInScope(name) {
            let root: ImportEntry? = try await Self.fetchRoot(name, target)
            if let record = root.flatMap(RedisRecord.init) { add(targetRecord: record) }
            guard databases[name]?.isCertainlyRedis == true, try await conflictError(in: name, root: root) != nil else {
                continue
            }
            databases[name] = nil
            messages[name] =
                "skipped \(Self.displayName(name)), because it has changed and cannot be merged with the snapshot. To return "
                + "it to the snapshot, which discards all newer writes to it, repeat the command with --replace --prefix "
                + Wording.shellQuoted(name)
        }
        try survey.exclude(databases: Set(messages.keys), of: source)
        return messages.values.sorted()
    }

    /// Throws if the restore would leave a database unusable. This check writes nothing.
    func checkRestorable() async throws {
        let names: [String] = databases.keys.sorted()
        let roots: [ImportEntry?] = try await RestoreTarget.mapConcurrently(names) { [target] in
            try await Self.fetchRoot($0, target)
        }
        for (name, root) in zip(names, roots) {
            if let record = root.flatMap(RedisRecord.init) { add(targetRecord: record) }
            guard let database = databases[name] else { continue }
            guard isFullyInScope(name) else {
                guard database.hasDependentRecords else { continue }
                throw Self.restoreError(
                    name, "the prefix covers only a part of it, and its records depend on each other",
                    "Save and restore the whole prefix '\(name)'")
            }
            guard database.isCertainlyRedis else { continue }
            if mode != .replace, let conflict = try await conflictError(in: name, root: root) { throw conflict }
            if let size = database.largestStructureRecord,
                let reason = try await target.rejectionReason(forValueSize: size)
            {
                throw Self.restoreError(
                    name,
                    "the cluster rejects a part of a collection, \(ImportReport.quoted(size.key.bytes)): \(reason)",
                    "Raise limits.max_value_bytes to at least \(size.length)")
            }
        }
    }

    func pauseAll() async throws {
        // A binary that was built without the Redis package trait has no marker.
        guard !pause.marker.isEmpty else { return }
        let names: [String] = databases.filter { isFullyInScope($0) && ($1.isCertainlyRedis || mode == .replace) }.keys
            .sorted()
        // Without `--replace`, require free space first. The pause marker can be written even to a full disk, but such
        // a restore deletes nothing to free space, so the database would stay paused.
        for name in names where mode != .replace {
            try await target.requireSpace(inPartitionOf: RedisRecord.rootKey(of: name))
        }
        for name in names where databases[name]?.isCertainlyRedis == true {
            Output.note(
                "\(Self.displayName(name)) returns LOADING until the restore has finished; if it stops, run it again")
        }
        let roots: [ImportEntry?] = try await RestoreTarget.mapConcurrently(names) { [pause] in
            try await pause.begin($0)
        }
        pausedDatabases = Set(names)
        guard mode != .replace else { return }
        // Check for conflicts again, because clients may have written between `checkRestorable` and the pause.
        for (name, root) in zip(names, roots) {
            guard let conflict = try await conflictError(in: name, root: root) else { continue }
            for (name, root) in zip(names, roots) { _ = try await pause.end(name, root: root) }
            throw conflict
        }
    }

    /// Resumes the paused databases by writing the snapshot's root records, except for the databases in `corrupt`.
    /// - Returns: a message for each database that is not restored.
    func resumeAll(except corrupt: Set<String>) async throws -> [String] {
        // Keep a corrupt database paused only if it certainly belongs to Redis. Remove the marker from any other,
        // because its keys may belong to HTTP clients and only look like those of a Redis database.
        let stillPaused: Set<String> = pausedDatabases.filter {
            corrupt.contains($0) && databases[$0]?.isCertainlyRedis == true
        }
        let names: [String] = pausedDatabases.subtracting(stillPaused).sorted()
        let wasPausedThroughout: [Bool] = try await RestoreTarget.mapConcurrently(names) { [pause, databases] in
            try await pause.end($0, root: databases[$0]?.root)
        }
        let remedy: String = "run the restore again with --replace"
        return stillPaused.sorted().map { "\(Self.displayName($0)) is incomplete and still returns LOADING; \(remedy)" }
            + zip(names, wasPausedThroughout).filter { !$1 }.map {
                "\(Self.displayName($0.0)) may be corrupt, because another restore or client changed its root; \(remedy)"
            }
    }

    /// Whether the prefix of the keys to restore covers all keys of the database.
    private func isFullyInScope(_ database: String) -> Bool { database.utf8.starts(with: survey.keyPrefix) }

    /// Returns an error if the target's database cannot be merged with the snapshot. Redis keys that are stored as a
    /// single record can be merged like ordinary keys. The root record and the records with the role `structure` must
    /// either be absent from the target or equal the snapshot's.
    /// - Parameter root: the database's root record in the target.
    private func conflictError(in name: String, root: ImportEntry?) async throws -> CommandFailure? {
        let remedy: String =
            "To return it to the snapshot, use --replace --prefix '\(name)'. To restore other keys, pass their --prefix"
        let existingRestoreID: UInt64? = root.flatMap { RedisRecord.restoreID(inRoot: $0.value) }
        if let existingRestoreID, existingRestoreID != restoreID {
            return Self.restoreError(name, "another restore of it is running or was interrupted", remedy)
        }
        let hasDifferentRoot: Bool = existingRestoreID == nil && root?.value != databases[name]?.root?.value
        var hasConflict: Bool = hasDifferentRoot && root != nil
        if !hasConflict {
            try await target.scan(Array(name.utf8)) { stored in
                guard let record = RedisRecord(stored.entry), record.role == .structure || record.role == .value,
                    survey.index.compare(stored.entry) != .same
                else { return }
                if hasDifferentRoot || record.role == .structure || survey.index.isStructure(stored.entry.key) {
                    hasConflict = true
                }
            }
        }
        guard hasConflict else { return nil }
        return Self.restoreError(
            name, "it has changed since the snapshot, and mixing the two states would hide keys or corrupt collections",
            remedy)
    }

    private static func fetchRoot(_ database: String, _ target: RestoreTarget) async throws -> ImportEntry? {
        let key: Key = RedisRecord.rootKey(of: database)
        return try await target.retrying(key) {
            do throws(StoreError) {
                return try await target.store.get(key.description).map { ImportEntry(key: key, value: $0.value) }
            } catch {
                // Treat a forbidden root record as absent. The token's prefix then does not cover a complete Redis
                // database, so the keys being restored belong to an HTTP client.
                guard error.code == "forbidden" else { throw error }
                return nil
            }
        }
    }

    private static func restoreError(_ database: String, _ cause: String, _ remedy: String) -> CommandFailure {
        CommandFailure(.error, "cannot restore \(displayName(database)): \(cause). \(remedy)")
    }
}
