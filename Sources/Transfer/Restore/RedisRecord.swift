import KVProtocols

#if Redis
import KVRedisCommands
#endif

/// Classifies a record whose key has a form that Redis databases use. See docs/maintainers/redis-internals.md.
struct RedisRecord {
    enum Role {
        /// The record that maps each number that `SELECT` accepts to a key space (a key prefix within the database).
        /// During a restore, this record is replaced by a marker that pauses the database.
        case root
        /// The last batch of writes from one Redis listener, with its replies. It keeps a resent batch from running
        /// twice.
        case deduplication
        /// A page of a large collection, the head record of such a collection, a task to reclaim space, or a part of a
        /// write set (the writes of one large command). Such a record is consistent only with other records from the
        /// same point in time.
        case structure
        /// A script, or a key that is stored as a single record.
        case value
    }

    /// The database's key prefix, `{NAME}`.
    let database: String
    let role: Role
    /// Whether the record is certain to belong to Redis, because its value has the header of a Redis record. HTTP
    /// clients may use keys of the same form, and a plain string value has no such header.
    let isCertainlyRedis: Bool
    /// Whether the record is in a key space that `FLUSHDB` or `FLUSHALL` created. Such spaces are reachable only
    /// through the root record.
    private let isInFlushCreatedSpace: Bool

    /// Whether the record is meaningless without other records of the database.
    var isDependent: Bool { isCertainlyRedis && role == .root || role == .structure || isInFlushCreatedSpace }

    static func rootKey(of database: String) -> Key { Key(unchecked: Array("\(database)!root".utf8)) }

    init?(_ entry: ImportEntry) {
        guard let name = RedisRecordName(entry.key.bytes) else { return nil }
        let hasEnvelope: Bool = RedisRecordValue.hasEnvelope(entry.value)
        switch name.section {
        case .root: role = .root
        case .deduplication where hasEnvelope: role = .deduplication
        case .pages where hasEnvelope, .tasks where hasEnvelope, .writeSets where hasEnvelope: role = .structure
        case .scripts: role = .value
        default:
            guard name.spacePrefix != nil else { return nil }
            role = RedisRecordValue.treeID(ofHead: entry.value) == nil ? .value : .structure
        }
        database = name.database
        isCertainlyRedis = hasEnvelope
        isInFlushCreatedSpace = name.spacePrefix != nil && !RedisRecordValue.isVisible(name, root: nil)
    }

    #if Redis
    /// Returns the value that replaces the root record to pause the database.
    static func marker(restoreID: UInt64, runID: UInt64) -> [UInt8] {
        RestoreMarker(restoreID: restoreID, runID: runID).encoded
    }
    /// Returns the ID of the restore that has paused the database; `nil` if the root record is not a restore's pause
    /// marker.
    static func restoreID(inRoot value: [UInt8]) -> UInt64? { RestoreMarker(encoded: value)?.restoreID }
    static func hasWriteSet(root value: [UInt8]) -> Bool { WriteSetMarker(encoded: value) != nil }
    #else
    static func marker(restoreID: UInt64, runID: UInt64) -> [UInt8] { [] }
    static func restoreID(inRoot value: [UInt8]) -> UInt64? { nil }
    static func hasWriteSet(root value: [UInt8]) -> Bool { false }
    #endif
}
