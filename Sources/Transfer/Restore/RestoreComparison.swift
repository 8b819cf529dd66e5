import KVProtocols
import KVSnapshot

/// Compares the cluster with the snapshot: for the plan, and again to verify the result. The findings for the
/// snapshot's keys are stored in the survey's index.
struct RestoreComparison {
    /// What the cluster has of one Redis database.
    struct Database {
        var root: ImportEntry?
        /// Whether `root` is the pause marker of an earlier run of this restore.
        var isResuming = false
        var hasChangedRecords = false
        var hasChangedStructure = false
    }

    /// The number of keys that only the snapshot has.
    private(set) var missing = 0
    /// The keys with another value or expiry time.
    private(set) var different = KeySample()
    /// The keys that only the cluster has.
    private(set) var extra = KeySample()
    /// The number of keys that equal the snapshot's but need a new version.
    private(set) var renewed = 0
    /// The number of keys that need no write.
    private(set) var unchanged = 0
    /// With `.replace`, the deletes of the keys that only the cluster has.
    private(set) var deletions: [RestoreWriter.Change] = []
    /// The Redis databases in the snapshot, and with `.replace` also those in the cluster.
    private(set) var databases: [String: SnapshotSurvey.Database]
    private(set) var storedDatabases: [String: Database] = [:]
    /// The partitions that could not be read. Their keys count as missing.
    private(set) var unreadPartitions: Set<Int> = []

    private let survey: SnapshotSurvey
    private let rules: RestoreRules

    /// - Parameters:
    ///   - pausedRoots: for each Redis database that this run has paused, the root record that its marker replaced.
    ///   - skipsUnreadable: whether to continue after a partition that has a quorum but cannot be read, unless it has a
    ///     Redis database.
    init(
        _ target: RestoreTarget, _ survey: SnapshotSurvey, _ rules: RestoreRules,
        pausedRoots: [String: RestoreTarget.StoredEntry?] = [:], skipsUnreadable: Bool = false
    ) async throws {
        self.survey = survey
        self.rules = rules
        databases = survey.databases
        survey.index.forgetFindings()
        let redisPartitions = Set(databases.keys.map { target.partition(of: RedisRecord.rootKey(of: $0)) })
        let scope: RestoreScope = survey.scope
        let onlyPartition: Int? = scope.isOneKey ? target.partition(of: Key(unchecked: scope.prefix)) : nil
        let partitions: [Int] = Slot.partitions(matching: scope.prefix, of: target.backupSupport.partitions).filter {
            scope.partitions?.selectedPartitions.contains($0) != false && $0 == onlyPartition ?? $0
        }
        unreadPartitions = try await target.scan(
            scope.prefix, in: partitions, isOptional: { skipsUnreadable && !redisPartitions.contains($0) }
        ) {
            if scope.contains($0.entry.key) { add($0, pausedRoots) }
        }
        missing = survey.index.items.count { if case .absent = $0.finding { !$0.isIgnored } else { false } }
    }

    private mutating func add(_ stored: RestoreTarget.StoredEntry, _ pausedRoots: [String: RestoreTarget.StoredEntry?])
    {
        guard let record = RedisRecord(stored.entry) else { return _ = compare(stored) }
        if rules.mode == .replace { databases[record.database, default: .init()].add(record) }
        var database: Database = storedDatabases[record.database] ?? Database()
        switch record.role {
        case .deduplication: break
        case .root:
            guard let root = pausedRoots[record.database] ?? stored else { break }
            databases[record.database]?.add(record)
            database.root = root.entry
            database.isResuming = RedisRecord.restoreID(inRoot: root.entry.value) == rules.restoreID
            if !database.isResuming { _ = compare(root) }
        case .structure, .value:
            guard compare(stored) else { break }
            database.hasChangedRecords = true
            if record.role == .structure || survey.index[stored.entry.key]?.isStructure == true {
                database.hasChangedStructure = true
            }
        }
        storedDatabases[record.database] = database
    }

    /// Counts a key, and returns whether the snapshot lacks it or has another value or expiry time for it.
    private mutating func compare(_ stored: RestoreTarget.StoredEntry) -> Bool {
        let (key, state) = (stored.entry.key, StoredState(stored.entry, version: stored.version))
        guard var item = survey.index[key] else {
            extra.add(key)
            if rules.mode == .replace { deletions.append(RestoreWriter.Change(deleting: stored.entry, state)) }
            return true
        }
        guard !item.isIgnored else { return false }
        if item.content != state.content {
            item.finding = .different(state)
            different.add(key)
        } else if rules.isSafe(state.version) {
            item.finding = .same
            unchanged += 1
        } else {
            item.finding = .unsafeVersion(state)
            renewed += 1
        }
        survey.index[key] = item
        return item.content != state.content
    }
}
