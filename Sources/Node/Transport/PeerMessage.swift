public import KVProtocols
public import KVReplication

/// A message between two nodes. Frames hold many of these.
public enum PeerMessage: Sendable {
    /// A message between the machines of the same partition on two nodes.
    case machine(PartitionID, Header, Message)
    /// A request from one node's shell to another's; answered once with the same id, or never.
    case request(id: UInt64, PeerRequest)
    case reply(id: UInt64, PeerReply)
    /// Since level 8.
    case journal(JournalMessage)
}

/// The messages by which nodes detect a rolled-back data directory.
public enum JournalMessage: Hashable, Sendable {
    /// Requests `remembered`.
    case query
    /// The last mark that the recipient announced to the sender, if any.
    case remembered(JournalMark?)
    /// The sender's journal is durable up to this mark.
    case reached(JournalMark)
}

/// A durable position in a node's journal, and the process that reached it.
public struct JournalMark: Hashable, Sendable, Codable {
    public var node: NodeID
    public var incarnation: UInt64
    public var boot: UInt64
    /// Random for each process, because a restored copy reuses boot counters.
    public var nonce: UInt64
    public var position: UInt64

    public init(node: NodeID, incarnation: UInt64, boot: UInt64, nonce: UInt64, position: UInt64) {
        (self.node, self.incarnation, self.boot, self.nonce, self.position) = (node, incarnation, boot, nonce, position)
    }

    /// A new ID or incarnation voids all earlier marks.
    public func belongs(to identity: NodeIdentity) -> Bool {
        node == identity.node && incarnation == identity.incarnation
    }
}

/// A request to another node on behalf of a client.
public enum PeerRequest: Hashable, Sendable {
    /// Runs an operation where the partition is led; refused when that is not the recipient. The timeout is the rest of
    /// the client's.
    case operation(PartitionID, Operation, timeoutMilliseconds: UInt32)
    /// Asks a node that is not the leader to forward the operation to it, because the sender has no link to the leader.
    /// Since level 6.
    case detour(PartitionID, Operation, timeoutMilliseconds: UInt32)
    /// Lists the keys of these partitions, which the recipient leads: at most `limit`, ascending over all of them.
    case list([PartitionID], prefix: [UInt8], after: Key?, limit: UInt32, values: Bool)
    /// Stores a watch checkpoint. There is no reply. Since level 8.
    case saveCursor(checkpoint: UInt64, [UInt8])
    /// Requests a watch checkpoint. Since level 8.
    case cursor(checkpoint: UInt64)
    /// Asks what the recipient itself holds of this key.
    case replica(PartitionID, Key)
    /// Continues a point-in-time scan of a partition that the recipient leads. Since level 8.
    case backup(PartitionID, BackupRequest)
    /// Raises the leader's ballot counter. The outcome is `.passed` once it is at least this high. Since level 8.
    case versionFloor(PartitionID, UInt64)
    /// An opaque request to the application of a partition that the recipient leads. With `mayRelay`, a recipient that
    /// is not the leader forwards it. Since level 8.
    case application(PartitionID, [UInt8], mayRelay: Bool)
    /// Asks for the changes in these partitions, which the recipient leads, among keys that begin with `prefix`. The
    /// answer comes when there are changes, or after `waitMilliseconds` at the latest.
    case watch([WatchedPartition], prefix: [UInt8], values: Bool, waitMilliseconds: UInt32)
}

/// A watcher's position in the changes of a partition.
public struct WatchedPartition: Hashable, Sendable {
    public var partition: PartitionID
    /// `nil` when no change is known: all from now on are wanted.
    public var version: Version?

    public init(partition: PartitionID, version: Version?) {
        self.partition = partition
        self.version = version
    }
}

public enum PeerReply: Hashable, Sendable {
    case outcome(Outcome)
    /// `unable` lists the requested partitions that this node does not lead, or whose keys it can't list completely at
    /// the moment, because a record is damaged or writes are held up. `reach` is the key up to which everything was
    /// examined; `nil` when no keys follow. It may lie beyond the last entry, and there may be no entry.
    case list([KeyRecord], reach: Key?, unable: [PartitionID])
    /// Empty if the node does not have the checkpoint.
    case cursor([UInt8])
    case replica(ReplicaAnswer)
    case backup(BackupReply)
    case application([UInt8])
    /// Changes, in order within each partition, and the positions that they reach in the requested partitions. In the
    /// partitions of `lost` some changes are no longer available; this node does not lead those of `unable`. Since
    /// 0.5.0, `reached` leaves out the partitions on which the node cannot report yet.
    case changes([ChosenChange], reached: [WatchedPartition], lost: [PartitionID], unable: [PartitionID])
}

public enum ReplicaAnswer: Hashable, Sendable {
    case holds(Record, isLeader: Bool)
    case missing(isLeader: Bool)
    case damaged(isLeader: Bool)
}

/// Events of the links, in order per peer. Delivered on a thread of the transport, which must not be blocked.
public enum PeerEvent: Sendable {
    /// Messages can be sent to this peer.
    case connected(NodeID)
    /// The connection to or from this peer closed or fell silent. Unanswered messages may be lost.
    case disconnected(NodeID)
    case received(from: NodeID, [PeerMessage])
    /// A peer was refused, with the reason: for the log and the node's status.
    case turnedAway(String)
}

/// The connection to other nodes as the node's core sees it; a simulator replaces the sockets.
public protocol PeerLinks: Sendable {
    /// Queues messages, in order, without waiting. They are dropped when there is no connection or its queue is full:
    /// every sender repeats unanswered messages.
    func send(_ messages: [PeerMessage], to node: NodeID)

    /// Whether a queue to the peer is at least half full. The rest is kept for replication.
    func isCongested(_ node: NodeID) -> Bool

    /// Sets the mark that a peer is sent if its greeting is rejected for a low boot counter. Without it, the peer would
    /// not learn of its rollback, and could vote with nodes that know less.
    func remember(_ mark: JournalMark)
}

extension PeerLinks {
    public func isCongested(_ node: NodeID) -> Bool { false }
    public func remember(_ mark: JournalMark) {}
}
