import KVProtocols
package import KVSnapshot
import KVSystem

/// The facts that a restore collects about a snapshot before it writes.
struct SnapshotSurvey {
    struct ValueSize {
        let key: Key
        let length: Int
    }

    /// What the restore knows about one Redis database.
    struct Database {
        /// The root record in the snapshot.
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

    let scope: RestoreScope
    /// The keys in the scope that have not expired, except Redis's deduplication records.
    let index = SnapshotIndex()
    /// The Redis databases, by their prefixes.
    private(set) var databases: [String: Database] = [:]
    /// The highest ballot counter of the original cluster that the snapshot shows.
    private(set) var highestBallotCounter: UInt64
    private(set) var largestValue: ValueSize?
    private(set) var deletedOrExpiredCount = 0

    /// Reads and verifies the whole snapshot.
    init(_ source: RestoreSource, _ scope: RestoreScope, _ context: TransferContext) throws {
        self.scope = scope
        highestBallotCounter = source.head.counter ?? 0
        let now: UInt64 = context.now
        var count: UInt64 = 0
        defer { context.endProgress() }
        try source.rewind()
        while let frame = try source.next() {
            for saved in frame {
                highestBallotCounter = max(highestBallotCounter, saved.record.version.ballot.counter)
                guard scope.contains(saved.key) else { continue }
                let entry = ImportEntry(saved)
                if saved.isLive(at: now) {
                    add(entry)
                } else if RedisRecord(entry)?.role != .deduplication {
                    deletedOrExpiredCount += 1
                }
            }
            count += UInt64(frame.count)
            context.progress(.reading, count)
        }
    }

    /// The databases that were being restored when the snapshot was saved.
    var incompleteDatabases: [String] {
        databases.filter { $1.root.flatMap { RedisRecord.restoreID(inRoot: $0.value) } != nil }.keys.sorted()
    }

    private mutating func add(_ entry: ImportEntry) {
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
        index[entry.key] = SnapshotIndex.Item(
            content: SnapshotIndex.content(of: entry),
            isStructure: record?.role == .structure)
        if size.length > largestValue?.length ?? -1 { largestValue = size }
    }
}

extension SnapshotRecord {
    package func isLive(at now: UInt64) -> Bool {
        !record.isTombstone && (record.expiresAt == 0 || record.expiresAt > now)
    }
}

extension ImportEntry {
    init(_ saved: SnapshotRecord) {
        self.init(key: saved.key, value: saved.record.value ?? [], expiresAt: saved.record.expiresAt)
    }
}
