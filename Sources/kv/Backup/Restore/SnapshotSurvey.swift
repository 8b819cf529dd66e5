import KVController
import KVEssentials
import KVProtocols
import KVServer
import KVSnapshot

/// The facts that a restore collects about a snapshot before it writes.
final class SnapshotSurvey {
    struct ValueSize {
        let key: Key
        let length: Int
    }

    /// What the restore knows about one Redis database.
    struct Database {
        var root: ImportEntry?
        var isCertainlyRedis = false
        var hasDependentRecords = false
        /// The database's largest record with the role `RedisRecord.Role.structure`.
        var largestStructureRecord: ValueSize?

        mutating func add(_ record: RedisRecord) {
            isCertainlyRedis = isCertainlyRedis || record.isCertainlyRedis
            hasDependentRecords = hasDependentRecords || record.isDependent
        }
    }

    /// The prefix of the keys to restore.
    let keyPrefix: [UInt8]
    /// Whether `keyPrefix` is the only key to restore.
    let isOneKey: Bool
    let partitions: PartitionSelection?
    /// The partitions that the controller is to consider restored afterwards; `nil` for all.
    var auditedPartitions: Set<Int>?
    var index = SnapshotIndex()
    /// The Redis databases, by their prefixes.
    private(set) var databases: [String: Database] = [:]
    /// The databases that were being restored when the snapshot was saved. They are left unchanged in the target.
    private(set) var incompleteDatabases: Set<String> = []
    private var excludedDatabases: Set<String> = []
    private(set) var highestBallotCounter: UInt64 = 0
    private(set) var largestValue: ValueSize?
    private(set) var recordCount: UInt64 = 0
    private var commonPrefixBytes: [UInt8]?

    init(keyPrefix: [UInt8], isOneKey: Bool, partitions: PartitionSelection?) {
        self.isOneKey = isOneKey
        auditedPartitions = partitions?.selectedPartitions
        self.keyPrefix = keyPrefix
        self.partitions = partitions
    }

    /// The partitions and prefix that the restore covers, as parameters for the audit trail.
    var auditParameters: [(String, String?)] {
        // The suffix keeps one key from completing an unfinished restore of the same prefix.
        let prefix: String = String(decoding: keyPrefix, as: UTF8.self) + (isOneKey ? " (one key)" : "")
        return [
            ("partitions", auditedPartitions.map { Wording.label(ofPartitions: Array($0)) }),
            ("prefix", prefix.isEmpty ? nil : prefix),
        ]
    }

    var scopeDescription: String {
        (keyPrefix.isEmpty ? "all keys" : "the \(isOneKey ? "key" : "prefix") \(ImportReport.quoted(keyPrefix))")
            + (partitions.map { " in the partitions \($0.description)" } ?? "")
    }

    /// Whether the target is expected to have writes that are newer than the snapshot. That is the case when
    /// `--partitions` restores lost partitions and keeps existing keys: once the partitions are available again,
    /// clients can write to them before and during the restore.
    func expectsNewerWrites(_ mode: RestoreMode) -> Bool { mode == .keep && partitions != nil }

    private func matchesPrefixAndPartitions(_ key: Key) -> Bool {
        isOneKey ? key.bytes == keyPrefix : key.hasPrefix(keyPrefix) && partitions?.contains(key) != false
    }

    /// The longest common prefix of the live keys to restore; `nil` if there are no such keys. Without `--replace`, the
    /// restore lists only this prefix in the target, because any token that may write all these keys may also list
    /// their common prefix.
    var commonPrefix: [UInt8]? {
        guard var bytes = commonPrefixBytes else { return nil }
        while !isUTF8(bytes) { bytes.removeLast() }
        return bytes
    }

    /// Reads and verifies the rest of the snapshot. Excludes the Redis databases whose root record is the marker of an
    /// unfinished restore.
    func read(_ source: RestoreSource) throws {
        while let frame = try source.next() { add(frame) }
        incompleteDatabases = Set(
            databases.filter { $1.root.flatMap { RedisRecord.restoreID(inRoot: $0.value) } != nil }.keys)
        try exclude(databases: incompleteDatabases, of: source)
    }

    /// Excludes Redis databases from the restore, so that they stay unchanged in the target.
    func exclude(databases names: Set<String>, of source: RestoreSource) throws {
        guard !names.isEmpty else { return }
        excludedDatabases.formUnion(names)
        for name in names { databases[name] = nil }
        try source.rewind()
        while let frame = try source.next() {
            for saved in frame where !covers(ImportEntry(saved)) { index.remove(saved.key) }
        }
    }

    func add(_ frame: [SnapshotRecord]) {
        let now: UInt64 = WallClock.milliseconds()
        for saved in frame {
            highestBallotCounter = max(highestBallotCounter, saved.record.version.ballot.counter)
            guard matchesPrefixAndPartitions(saved.key) else { continue }
            recordCount += 1
            if saved.isLive(at: now) { add(ImportEntry(saved)) }
        }
    }

    /// Whether the restore is responsible for a record of the snapshot or of the target.
    func covers(_ entry: ImportEntry) -> Bool {
        matchesPrefixAndPartitions(entry.key) && !excludedDatabases.contains { entry.key.bytes.starts(with: $0.utf8) }
    }

    private func add(_ entry: ImportEntry) {
        let (record, size) = (RedisRecord(entry), ValueSize(key: entry.key, length: entry.value.count))
        if let record {
            var database: Database = databases[record.database] ?? Database()
            database.add(record)
            if record.role == .root { database.root = entry }
            if record.role == .structure, size.length > database.largestStructureRecord?.length ?? -1 {
                database.largestStructureRecord = size
            }
            databases[record.database] = database
            if record.role == .deduplication { return }
        }
        index.add(entry, isStructure: record?.role == .structure)
        if size.length > largestValue?.length ?? -1 { largestValue = size }
        if commonPrefixBytes.map(entry.key.hasPrefix) != true {
            commonPrefixBytes = zip(commonPrefixBytes ?? entry.key.bytes, entry.key.bytes).prefix { $0 == $1 }.map(\.0)
        }
    }
}

extension SnapshotRecord {
    func isLive(at now: UInt64) -> Bool { !record.isTombstone && (record.expiresAt == 0 || record.expiresAt > now) }
}

extension ImportEntry {
    init(_ saved: SnapshotRecord) {
        self.init(key: saved.key, value: saved.record.value ?? [], expiresAt: saved.record.expiresAt)
    }
}
