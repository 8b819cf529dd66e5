public import KVProtocols
public import KVReplication

/// A message between two nodes. One frame can hold many messages.
public enum PeerMessage: Sendable {
    /// A message between the state machines of the same partition on two nodes.
    case machine(PartitionID, Header, Message)
    /// A request from one node to another, outside the state machines. It gets one reply with the same ID, or none.
    case request(id: UInt64, PeerRequest)
    case reply(id: UInt64, PeerReply)
    /// A message for detecting a rolled-back data directory.
    case journal(JournalMessage)
    /// A message by which nodes agree on the time.
    case time(TimeMessage)
}

/// The messages by which nodes detect a rolled-back data directory.
public enum JournalMessage: Hashable, Sendable {
    /// Requests a `lastKnownMark` message.
    case query
    /// The last mark that the recipient announced to the sender, if any. It is sent on each new link, and in response
    /// to `query`.
    case lastKnownMark(JournalMark?)
    /// The sender's journal is durable up to this mark.
    case reached(JournalMark)
}

/// A durable position in a node's journal, and the process that reached it.
public struct JournalMark: Hashable, Sendable, Codable {
    public var node: NodeID
    public var incarnation: UInt64
    public var boot: UInt64
    /// A random number that identifies the process. The boot counter is not enough, because a restored copy of a data
    /// directory reuses boot counters.
    public var nonce: UInt64
    public var position: UInt64

    public init(node: NodeID, incarnation: UInt64, boot: UInt64, nonce: UInt64, position: UInt64) {
        self.node = node
        self.incarnation = incarnation
        self.boot = boot
        self.nonce = nonce
        self.position = position
    }

    /// Whether the mark has this identity's node ID and incarnation (the random ID of its data directory). A new node
    /// ID or incarnation invalidates all earlier marks.
    public func belongs(to identity: NodeIdentity) -> Bool {
        node == identity.node && incarnation == identity.incarnation
    }
}

/// A request to another node on behalf of a client.
public enum PeerRequest: Hashable, Sendable {
    /// Runs an operation on the partition's leader. A recipient that is not the leader rejects the operation. The
    /// timeout is the remainder of the client's timeout.
    case operation(PartitionID, Operation, timeoutMilliseconds: UInt32)
    /// Like `operation` with a get, from a follower that has confirmed the leader and the key's version.
    case confirmedGet(PartitionID, Key, ReadConfirmation, timeoutMilliseconds: UInt32)
    /// Requests that the recipient forward the operation to the leader, because the sender has no link to the leader.
    case detour(PartitionID, Operation, timeoutMilliseconds: UInt32)
    /// Lists the keys of these partitions, which the recipient leads: at most `limit` keys, in ascending order across
    /// all the partitions.
    case list([PartitionID], prefix: [UInt8], after: Key?, limit: UInt32, values: Bool, ListTrimming = .init())
    /// Round 1 of a cut across partitions: reads the subject in these partitions, which the recipient leads, and holds
    /// later commits for at most `limit` milliseconds.
    indirect case hold([PartitionID], limit: UInt32, HoldSubject)
    /// Round 2 of a cut across partitions.
    indirect case release(HoldRelease)
    /// Requests that a follower repeat the scans of a listing, for the partitions that the sender leads.
    case confirmScans([ScanClaim], prefix: [UInt8])
    /// Stores a watch checkpoint. There is no reply.
    case saveCursor(checkpoint: UInt64, [UInt8])
    /// Requests a watch checkpoint.
    case cursor(checkpoint: UInt64)
    /// Requests the record that the recipient's local replica has for this key.
    case replica(PartitionID, Key)
    /// Continues a point-in-time scan of a partition that the recipient leads.
    case backup(PartitionID, BackupRequest)
    /// Keeps the recipient's scans of a backup alive, or ends them.
    case backupStatus(BackupID, ends: Bool)
    /// Raises the leader's ballot counter, and with it the versions of later writes. The outcome is `.barrierPassed`
    /// once the counter has reached the given value.
    case versionFloor(PartitionID, UInt64)
    /// An opaque request to the application (such as the Redis server) on the leader of a partition. With `mayRelay`, a
    /// recipient that is not the leader forwards the request.
    case application(PartitionID, [UInt8], mayRelay: Bool)
    /// Requests the changes in these partitions, which the recipient leads, to keys that begin with `prefix`. The reply
    /// is sent when there are changes, or after `waitMilliseconds` at the latest.
    case watch([WatchedPartition], prefix: [UInt8], values: Bool, waitMilliseconds: UInt32)
}

/// A watcher's position in the changes of a partition.
public struct WatchedPartition: Hashable, Sendable {
    public var partition: PartitionID
    /// The last version that the watcher has seen. It is `nil` if the watcher has no position yet, and then requests
    /// all changes from now on.
    public var version: Version?

    public init(partition: PartitionID, version: Version?) {
        self.partition = partition
        self.version = version
    }
}

public enum PeerReply: Hashable, Sendable {
    case outcome(Outcome)
    /// A page of a listing. `unavailable` lists the requested partitions that this node does not lead, or currently
    /// cannot list completely because a record is corrupt or writes are stalled. `resumeAfter` is the key up to which
    /// all keys were examined, or `nil` if no keys follow. `resumeAfter` may be greater than the last entry's key, and
    /// the page may have no entries.
    case list([KeyRecord], resumeAfter: Key?, unavailable: [PartitionID], TrimmedParts = .init())
    /// The ID of a new hold, and the requested partitions in which it began.
    case held(id: UInt64, [HeldPartition])
    indirect case released(HoldResult)
    /// The partitions in which the sender has the digest and the versions of a `confirmScans` request.
    case scansConfirmed([PartitionID])
    /// An encoded watch checkpoint; empty if the node does not have the checkpoint.
    case cursor([UInt8])
    case replica(ReplicaReply)
    case backup(BackupReply)
    /// The partitions whose changes the client should download now, because the sender is short of memory.
    case backupStatus(urgent: [PartitionID])
    case application([UInt8])
    /// The changes, in order within each partition. `reached` has the watcher's new position in the requested
    /// partitions; it omits the partitions on which the node cannot report yet. `lost` lists the
    /// partitions in which some changes are no longer available, and `unavailable` the partitions that this node does
    /// not lead.
    case changes([ChosenChange], reached: [WatchedPartition], lost: [PartitionID], unavailable: [PartitionID])
}

public enum ReplicaReply: Hashable, Sendable {
    case holds(Record, isLeader: Bool)
    case missing(isLeader: Bool)
    case corruptRecord(isLeader: Bool)
}
