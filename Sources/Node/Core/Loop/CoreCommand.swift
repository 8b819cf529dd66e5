import KVProtocols
import KVReplication
import KVStorage
import KVPeers

/// The commands that the rest of the node sends to the core.
enum CoreCommand: Sendable {
    /// A client's operation; `completion` is called once, on the core's thread, and must not block.
    case operation(PartitionID, Operation, deadline: UInt64, completion: @Sendable (OperationResult) -> Void)
    /// A request to another node, or to this one. `completion` receives `nil` if no reply arrives in time.
    case sendRequest(NodeID, PeerRequest, deadline: UInt64, completion: @Sendable (PeerReply?) -> Void)
    /// Reads the key from this node's replica, without consulting the leader.
    case read(PartitionID, Key, completion: @Sendable (Result<Record?, StorageError>) -> Void)
    case listLocally(ListRequest, completion: @Sendable (ListReply) -> Void)
    case peer(PeerEvent)
    case storage(StorageEvent)
    /// Calls `completion` with `true` once all writes staged for the journal so far are durable, or with `false` if
    /// they never will be.
    case whenDurable(completion: @Sendable (Bool) -> Void)
    /// The node is shutting down: cancels all current and future waits for durability.
    case cancelDurabilityWaits
    /// Discards the given node as the cached leader of these partitions, because it did not respond or does not lead
    /// them.
    case invalidateLeader(NodeID, [PartitionID])
    case report(completion: @Sendable (CoreReport) -> Void)
    /// Runs a closure on the core, for a rare request that needs no command of its own. The closure receives `nil` if
    /// the core has stopped.
    case perform(@Sendable (NodeCore?) -> Void)
    /// Starts a graceful shutdown by transferring leadership. `completion` is called when other nodes have taken over,
    /// or after a timeout of a few seconds.
    case transferLeadership(completion: @Sendable () -> Void)
    /// Rejects all further operations. `completion` is called when the operations in progress have finished and the
    /// peers have been notified.
    case drainOperations(completion: @Sendable () -> Void)
    case stop(completion: @Sendable (StorageError?) -> Void)
}

/// A snapshot of the core for heartbeats, health and metrics.
struct CoreReport: Sendable {
    var identity: NodeIdentity?
    var map: ClusterMap?
    /// The lowest epoch that the node accepts after a cluster recovery.
    var recoveryFence: UInt64
    /// The journal position up to which every entry is on disk.
    var durablePosition: UInt64
    var failure: StorageError?
    /// Why the disk temporarily does not accept writes; `nil` if it accepts them.
    var degradation: StorageError?
    /// Why the controller rejected this node, if it did.
    var rejectionReason: String?
    /// Whether the node's data directory was found to be rolled back to an older state.
    var isRolledBack = false
    var statistics: StorageStatistics?
    /// The size of the write buffer: the writes that have not been flushed to the backend.
    var overlayBytes: Int
    /// The number of corrupt records that await repair.
    var corruptRecordCount: Int
    var repairedRecordCount: UInt64
    var lastScrub: ScrubPass?
    var replicaCount: Int
    var leaderlessReplicaCount: Int
    var ledPartitions: [Heartbeat.Leading]
    /// The leader of each partition as far as this node knows, indexed by partition ID.
    var leaders: [NodeID?]
    var connectedPeers: [NodeID]
    /// Whether the node is shutting down and transferring its leaderships.
    var isShuttingDown: Bool
    var pendingOperationCount: Int
    var counters: CoreCounters
    var traffic: Traffic
    var storageHealth: StorageHealth
    /// Set while this node leads the system partition.
    var systemLeadership: Heartbeat.Leading?
    var latency = StorageLatency()
    var backupScanCount = 0
    var quarantineFollowUp = QuarantineFollowUp()
    /// The evidence that a cluster recovery has dropped this node, if any.
    var leftBehind: LeftBehind?
    /// The number of the latest boot (start of this node) in which one of the node's partitions had a leader.
    var lastServedBoot: UInt64?
    /// Whether the node and its peers can commit writes to at least one of its partitions. If a cluster recovery has
    /// dropped the node, this is whether they could at that time.
    var isServing = false
    var failedRequests: [FailedRequests] = []
    /// The peers whose link to this node disconnects repeatedly.
    var unstablePeers: [NodeID] = []
    /// The partitions in which this node follows a leader whose heartbeats the controller is not receiving
    /// (`HeartbeatReply.silent`).
    var partitionsWithSilentLeader: [PartitionID] = []
}

/// Counters since the start of the process.
struct CoreCounters: Sendable {
    var reads: UInt64 = 0
    var writes: UInt64 = 0
    var forwarded: UInt64 = 0
    var rejected: UInt64 = 0
    var unknownOutcomes: UInt64 = 0
    var replicationMessages: UInt64 = 0
    /// Replication messages dropped because the disk was full or too slow.
    var droppedWhileFull: UInt64 = 0
    /// Peer messages dropped because their keys belong to another partition.
    var misplacedMessages: UInt64 = 0
    /// Corrupt records that the scrub or a listing found, and for which no newer record was known.
    var scrubCorruptRecords: UInt64 = 0
    /// Partitions in which the scrub found that records were missing, or that purged records had reappeared.
    var scrubInconsistentPartitions: UInt64 = 0
    /// Iterations of the node's event loop.
    var turns: UInt64 = 0
    var prefetchedReads: UInt64 = 0
    var blockingReads: UInt64 = 0
}
