public import KVProtocols

/// A position in the records of one point-in-time scan.
public struct BackupCursor: Hashable, Sendable {
    /// Identifies the scan: the leader's ballot and a serial number.
    public var scan: Version
    /// The number of records before this position.
    public var offset: UInt64

    public init(scan: Version, offset: UInt64) {
        self.scan = scan
        self.offset = offset
    }

    /// The cursor that starts a scan for a client with write permission. No scan has the ID `.zero`.
    package static let startForWriter = BackupCursor(scan: .zero, offset: 0)

    /// The cursor that starts a scan for a read-only token. It is like `startForWriter`, but its offset is a nonzero
    /// hash that identifies the token.
    package static func startForReader(token: String) -> BackupCursor {
        BackupCursor(
            scan: .zero, offset: token.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 } | 1)
    }

    package var isStart: Bool { scan == .zero }
}

/// Identifies the scans of one backup from one moment. The prefix is a part of it, because the client's permissions
/// are checked against the prefix.
public struct BackupID: Hashable, Sendable {
    public var number: UInt64
    public var prefix: [UInt8]

    public init(number: UInt64, prefix: [UInt8]) {
        self.number = number
        self.prefix = prefix
    }
}

/// The result of taking a cut for a backup.
public enum BackupCutResult: Hashable, Sendable {
    /// The first excluded version of each partition.
    case passed([PartitionID: Version])
    /// `unavailable` has the partitions that have no leader, or whose leader lacks a finished copy or did not respond.
    case failed(unavailable: [PartitionID])
}

/// Requests the next records of a partition's point-in-time scan. Repeating a request is harmless.
public struct BackupRequest: Hashable, Sendable {
    /// A random ID that the client picks for each attempt, so that a repeated first request does not start a second
    /// scan.
    public var id: UInt64
    public var prefix: [UInt8]
    /// The position at which to continue; `nil` starts the scan.
    public var cursor: BackupCursor?
    /// The number of records that the client has received, which the leader may discard.
    public var acknowledged: UInt64
    /// Set for a scan that tracks changes, which needs `ClusterLevel.cuts`. All partitions then share one `id`. A
    /// higher number discards the cut and begins a pass over the changed keys or, without a cursor, a new scan.
    public var pass: UInt32?

    /// Creates a request that acknowledges all records before `cursor`.
    public init(id: UInt64, prefix: [UInt8], cursor: BackupCursor?, pass: UInt32? = nil) {
        self.pass = pass
        self.id = id
        self.prefix = prefix
        self.cursor = cursor
        acknowledged = cursor?.offset ?? 0
    }

    public var backupID: BackupID { BackupID(number: id, prefix: prefix) }
}

public struct BackupReply: Hashable, Sendable {
    /// The state of the scan. The raw values are part of the peer protocol.
    public enum State: UInt8, Sendable, CaseIterable {
        case scanning = 1
        /// This reply has the last records. The client must acknowledge them.
        case scanned = 2
        /// All records are acknowledged. They are a valid snapshot once an `Operation.barrier` has succeeded at the
        /// same leader.
        case complete = 3
        /// No progress is possible at the moment.
        case waiting = 4
        case notLeader = 5
        /// The node has reached its limit of scans.
        case busy = 6
        /// The scan no longer exists, and the client must discard its records.
        case lost = 7
        /// The scan was abandoned, as with `lost`, because keys were overwritten faster than the client fetched their
        /// old values.
        case overflowed = 8
    }

    public var state: State
    /// The next records, in no particular order. Only a scan that tracks changes repeats keys or returns
    /// tombstones, and a later record then replaces an earlier one.
    public var records: [KeyRecord]
    /// The position after `records`; `nil` without a scan.
    public var next: BackupCursor?
    /// The cut to which a `complete` pass belongs, if any.
    public var cut: Version?

    public init(_ state: State, records: [KeyRecord] = [], next: BackupCursor? = nil, cut: Version? = nil) {
        self.cut = cut
        self.state = state
        self.records = records
        self.next = next
    }

    /// The approximate size of a record in memory, in bytes. All size limits of backups use this measure.
    public static func cost(of entry: KeyRecord) -> Int {
        entry.key.bytes.count + (entry.record.value?.count ?? 0) + 128
    }
}
