import KVProtocols
import KVReplication
import KVStorage
import KVTransport

/// The commands that the rest of the node sends to the core.
enum CoreCommand: Sendable {
    /// A client's operation; `completion` is called once, on the core's thread, and must not block.
    case operation(PartitionID, Operation, deadline: UInt64, completion: @Sendable (Answer) -> Void)
    /// A question to another node, or to this one; answered with `nil` when there is no answer in time.
    case ask(NodeID, PeerRequest, deadline: UInt64, completion: @Sendable (PeerReply?) -> Void)
    case read(PartitionID, Key, completion: @Sendable (Result<Record?, StorageError>) -> Void)
    case listLocally(ListRequest, completion: @Sendable (ListReply) -> Void)
    case peer(PeerEvent)
    case storage(StorageEvent)
    /// Called once everything staged before is durable; with `false` when it never will be.
    case whenDurable(completion: @Sendable (Bool) -> Void)
    /// The node is told to stop: nobody waits for durability any more, now or later.
    case stopWaiting
    /// This node was asked for partitions that it does not lead, or gave no answer.
    case distrust(NodeID, [PartitionID])
    case report(completion: @Sendable (CoreReport) -> Void)
    /// A rare request that needs no command of its own; receives `nil` when the core has stopped.
    case perform(@Sendable (NodeCore?) -> Void)
    /// The node was told to stop: it hands over its leads. Called when others lead, or after some seconds.
    case leave(completion: @Sendable () -> Void)
    /// The node accepts nothing more. Called when its operations have ended and its peers have been told.
    case finish(completion: @Sendable () -> Void)
    case stop(completion: @Sendable (StorageError?) -> Void)
}

/// A snapshot of the core for heartbeats, health and metrics.
struct CoreReport: Sendable {
    var identity: NodeIdentity?
    var map: ClusterMap?
    var fence: UInt64
    var durable: UInt64
    var failure: StorageError?
    var degradation: StorageError?
    var refusal: String?
    var isRolledBack = false
    var statistics: StorageStatistics?
    var overlayBytes: Int
    /// The number of damaged records that wait for an intact copy; below, the number of those replaced.
    var damaged: Int
    var replacedDamaged: UInt64
    var lastScrub: ScrubPass?
    var replicas: Int
    var leaderless: Int
    var leading: [Heartbeat.Leading]
    /// The leader of each partition as far as this node knows.
    var leaders: [NodeID?]
    var connected: [NodeID]
    /// The node was told to stop and hands over its leads.
    var isLeaving: Bool
    var operations: Int
    var counters: CoreCounters
    var traffic: Traffic
    var storageHealth: StorageHealth
    var system: Heartbeat.Leading?
    var latency = StorageLatency()
    var backupScans = 0
    var aftermath = CorruptionAftermath()
    var leftBehind: LeftBehind?
    var servedBoot: UInt64?
    /// See `Heartbeat.isServing`.
    var isServing = false
    var failures: [FailedRequests] = []
    var unstable: [NodeID] = []
    /// See `Heartbeat.following`.
    var following: [PartitionID] = []
}

/// Counters since the start of the process.
struct CoreCounters: Sendable {
    var reads: UInt64 = 0
    var writes: UInt64 = 0
    var forwarded: UInt64 = 0
    var refused: UInt64 = 0
    var unknown: UInt64 = 0
    var machineMessages: UInt64 = 0
    var droppedWhileFull: UInt64 = 0
    var misplacedMessages: UInt64 = 0
    /// Records that the scrub or a listing found damaged, without a newer one being known.
    var scrubDamaged: UInt64 = 0
    /// Partitions in which the scrub found records missing, or purged ones back.
    var scrubInconsistent: UInt64 = 0
    var turns: UInt64 = 0
    var prefetchedReads: UInt64 = 0
    var blockingReads: UInt64 = 0
}
