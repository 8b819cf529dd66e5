public import KVProtocols

/// An input to a `PartitionMachine`.
public enum Input: Sendable {
    case message(from: NodeID, Header, Message)
    /// A client's operation. `id` identifies it in `Output.replies`; `wallMilliseconds`, since 1970, is used for expiry
    /// only.
    case operation(id: UInt64, Operation, wallMilliseconds: UInt64)
    /// These operations have timed out, and must get a response now. Cost: O(waiting operations), however many are
    /// cancelled.
    case cancelAll(Set<UInt64>)
    /// A membership from a cluster map.
    case membership(Membership)
    /// The cluster is being recovered: memberships below this epoch are rejected, whatever their source.
    case fence(UInt64)
    /// A snapshot is being restored, and future versions must have at least this ballot counter. A leader with a lower
    /// counter seeks re-election.
    case versionFloor(UInt64)
    /// The cluster's policy, which applies to memberships without quorum sizes of their own.
    case policy(ReplicationPolicy)
    /// The connection to a peer closed, or the peer has stopped responding. This is a hint: the machine stops relying
    /// on that peer, and schedules an election if the peer was the leader.
    case peerLost(NodeID)
    /// A peer that was reported with `peerLost` is reachable again.
    case peerBack(NodeID)
    /// The key's stored record failed verification, outside of any request for it.
    case corruptRecord(Key)
    /// The storage layer has found that the records differ from the digest: the replica is quarantined.
    case corrupt
    /// Schedules a comparison of all records with the digest; see `PartitionMachine.integrityWork`.
    case beginIntegrityCheck(isUrgent: Bool)
    /// Runs one integrity scan, of at most 16 times `MachineSettings.rangeKeys` keys.
    case continueIntegrityCheck
    /// The records that were not in memory during an earlier step have now been read; see `ReplicaStore.prefetch`.
    case prefetched
    /// The node's disk is full, or has free space again. A node that cannot store records leads only if no other can.
    case disk(isFull: Bool)
    /// The nodes that are shutting down, possibly including this one. Such a node leads only if no other can.
    case leaving([NodeID])
    /// `isAllowed` sets whether this leader may begin to repair a member; by default it may. A repair in progress
    /// continues either way. `hasNoClientLoad` means that no client currently needs the node, so more copies may be in
    /// flight.
    case repair(isAllowed: Bool, hasNoClientLoad: Bool)
    /// Time has passed. Must be delivered at least every 50 ms.
    case tick
    /// All inputs that arrived together (one turn of the event loop) have been delivered, so messages that can be
    /// batched are sent now.
    case turnEnd
    /// A hold has ended or reached its time limit, so commits that waited for it may continue.
    case releaseCommits
    /// The machine must stop leading, because the node is shutting down or cannot write.
    case resign

    /// The input for one operation that has timed out.
    public static func cancel(id: UInt64) -> Input { .cancelAll([id]) }
}

/// The environment of a `PartitionMachine`'s step: the time, the store and the collected output. The caller sets the
/// time before each step, and carries out the output after the step.
public struct Turn<Store: ReplicaStore> {
    /// The time of a monotonic clock in milliseconds.
    public var now: UInt64 = 0
    public var store: Store
    public var output = Output()

    public init(_ store: Store) { self.store = store }

    /// Sends a message without waiting for the disk.
    @inline(__always)
    mutating func send(_ message: Message, to node: NodeID, _ header: Header) {
        require(!message.isVote, else: .voteBeforeSync)
        output.immediate.append(Outgoing(to: node, header: header, message: message))
    }

    /// Sends a message once everything staged in the store so far is durable. A message from the node to itself is also
    /// delivered only then.
    mutating func sendWhenDurable(_ message: Message, to node: NodeID, _ header: Header) {
        output.afterPersist.append(Outgoing(to: node, header: header, message: message))
    }

    /// A safety check. If it fails, the step's messages and responses are withheld; see `Output.violation`.
    @inline(__always)
    mutating func require(_ holds: Bool, else violation: SafetyViolation) {
        if !holds, output.violation == nil { output.violation = violation }
    }

    /// Responds to a client.
    mutating func respond(_ operation: UInt64, _ outcome: Outcome) {
        if outcome.isLargeRead {
            // The total size is limited, because one confirmation from a read quorum can complete thousands of waiting
            // reads in one step.
            guard output.readBytes < Output.maximumReadBytes else { return respond(operation, .rejected(.overloaded)) }
            output.readBytes += outcome.valueBytes
        }
        output.replies.append(Output.Reply(id: operation, outcome: outcome))
    }
}

/// The actions that the caller must carry out after a machine's step.
public struct Output: Sendable {
    /// Messages that may be sent immediately.
    public var immediate: [Outgoing] = []
    /// Messages that may be sent only once everything staged in the store up to the end of this step is durable.
    /// Messages to the machine's own node must wait in the same way.
    public var afterPersist: [Outgoing] = []
    /// Responses to clients, to be sent immediately.
    public var replies: [Reply] = []
    /// The expired records whose tombstones were committed in this step.
    package var expirations: [Expiration] = []
    /// The total size of the large values in `replies`.
    var readBytes = 0
    static let maximumReadBytes = 128 << 20
    /// Set when the role, the known leader or the sync state changed.
    public var statusChanged = false
    /// Set when there are changes to report to watchers of the partition.
    public var hasWatchEvents = false
    /// Set when the step's `applied` messages are not urgent, so the disk sync that must precede them may be delayed.
    public var mayWait: Bool = false
    /// Set when a safety check has failed. The rest of the output is then empty. The caller must not make the step's
    /// changes durable, and must not step the machine again.
    package internal(set) var violation: SafetyViolation?

    public struct Reply: Hashable, Sendable {
        public var id: UInt64
        public var outcome: Outcome

        public init(id: UInt64, outcome: Outcome) {
            self.id = id
            self.outcome = outcome
        }
    }

    public init() {}

    public mutating func removeAll() {
        // Two of the arrays are usually empty, and `removeAll` has a cost even for an empty array.
        if !immediate.isEmpty { immediate.removeAll(keepingCapacity: true) }
        if !afterPersist.isEmpty { afterPersist.removeAll(keepingCapacity: true) }
        if !replies.isEmpty { replies.removeAll(keepingCapacity: true) }
        if !expirations.isEmpty { expirations = [] }
        readBytes = 0
        statusChanged = false
        hasWatchEvents = false
        mayWait = false
        violation = nil
    }
}

/// The machine's base timeouts and limits, from which it derives the rest. Times are in milliseconds.
public struct MachineSettings: Hashable, Sendable {
    /// The interval of a leader's heartbeats to its members.
    public var heartbeatInterval: UInt64 = 150
    /// A member requests pre-votes after this long without contact with a leader, plus a random fraction of this time.
    public var electionTimeout: UInt64 = 700
    /// The time without a response after which a request is resent.
    public var retransmitTimeout: UInt64 = 250
    /// How long a leader waits for its in-flight proposals to finish before a leadership transfer or a membership
    /// change.
    public var proposalDrainTimeout: UInt64 = 500
    /// The most operations that may wait in one machine. Further ones are rejected.
    public var maximumWaiting = 10_000
    /// The most proposals that are retained for lagging members. A member that is further behind needs a walk, which
    /// compares the versions of its keys with the leader's.
    public var maximumTail = 1_024
    /// The most keys that a new leader resolves or copies concurrently during its sync.
    public var syncWindow = 128
    /// The most records that may have been sent to one member under repair without being acknowledged. The leader
    /// examines the next keys once half of these copies are acknowledged.
    public var repairWindow = 32
    /// The factor by which `repairWindow` grows while no client would wait behind the copies.
    public var idleRepairFactor = 32
    /// The number of recent changes kept per partition. If members differ in older changes, finding those keys takes a
    /// walk (a comparison of the members' keys, in key order).
    public var recentChanges = 512
    /// A replica divides its keys into ranges of this many keys, and keeps a checksum for each range. Attesting a key
    /// (checking its record against the checksum) scans the key's range. Each range takes about 140 bytes of memory.
    public var rangeKeys = 64
    /// The most keys of one operation whose versions the leader sends to its followers for verification in one
    /// confirmation round.
    public var maximumKeysPerVerification: Int = 1_024
    /// The size limit of the transactions in flight, in bytes. At the limit, further transactions wait, because one
    /// transaction record lists all transactions in flight.
    package var maximumTransactionBytes = 4 << 20

    public init() {}

    /// Creates the settings for a node in a cluster with this many partitions. With fewer partitions, each keeps more
    /// recent changes, so a member may be down for longer without needing a walk afterwards.
    ///
    /// With up to 1,024 partitions, the partitions' `recentChanges` settings add up to at most 131,072. A node keeps up
    /// to twice that many changes, or three times as many while it also keeps those before a `RecentChanges.Mark`. Each
    /// change takes about 130 bytes of memory if keys are short. With more partitions, each partition keeps 128
    /// changes.
    public init(partitions: Int) {
        recentChanges = min(2_048, max(128, (1 << 17) / max(1, partitions)))
    }
}
