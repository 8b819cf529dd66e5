public import KVProtocols
public import KVReplication

/// The interface that a node offers to the HTTP server: access to any key of the cluster, wherever its leader is.
/// Thread-safe.
public protocol NodeService: BackupSource {
    /// The node's name in the configuration.
    var name: String { get }
    /// The cluster level, as far as this node knows (`ClusterLevel`).
    var level: Int { get }
    /// The maximum length in bytes of a value that a client may write.
    var maximumValueLength: Int { get }
    /// Whether the cluster has only one partition, which then holds all keys.
    var hasOnePartition: Bool { get }
    /// The cluster's time, which decides expiry, in milliseconds since 1970. Never waits.
    var clusterTime: UInt64 { get }

    /// The expiry time for a write whose TTL starts now. Submit the write immediately: if the node is starting and then
    /// finds that its clock was wrong, it rejects the write.
    func expiry(afterMilliseconds ttl: UInt64) -> UInt64

    /// Runs one operation on the leader of its key, locally or on another node, within `timeoutMilliseconds`. If an
    /// election is in progress, the operation waits for the new leader. `completion` is called once with the outcome,
    /// on any thread, perhaps before this method returns; it must not block.
    func submit(
        _ operation: Operation, timeoutMilliseconds: Int, completion: @escaping @Sendable (OperationResult) -> Void)

    /// Runs independent operations like `submit`, and passes each outcome to `completion` with the operation's `id`.
    func submit(
        _ operations: [(id: Int, operation: Operation)], timeoutMilliseconds: Int,
        completion: @escaping @Sendable (Int, OperationResult) -> Void)

    /// Runs a write. If this node is the leader of the key's partition, also returns a trace of how the write was
    /// replicated.
    func trace(_ operation: Operation, timeoutMilliseconds: Int) async -> (result: OperationResult, path: WritePath?)

    /// Returns this node's record of a key, without contacting other nodes. The record may be stale, or may never have
    /// been committed.
    /// - Throws: `StorageError`; `.invalid` if this node is not a replica of the key's partition.
    func local(_ key: Key) async throws(StorageError) -> Record?

    /// One page of keys from all partitions, in ascending byte order. Each partition is read from its leader, and only
    /// live values are included.
    func list(_ request: ListRequest) async -> ListReply

    /// Passes every change that is committed from now on, or after `request.after`, to the callback `tell`, until the
    /// surrounding task is cancelled or `tell` throws. The changes of a key are reported in order. `tell` is called at
    /// least once a second, even if there are no changes, and each call waits for the previous one to return.
    /// `WatchReport.isReset` is set if some changes cannot be reported.
    ///
    /// The method returns if missing peer links have prevented this node from receiving a partition's changes for a few
    /// seconds. The client should then resume the watch on another node.
    /// - Throws: the errors of `tell`; `StorageError` if this node has not joined a cluster yet.
    func watch(_ request: WatchRequest, tell: (WatchReport) async throws -> Void) async throws

    /// Saves a watch cursor under `id` on this node and some peers, without waiting. A short event ID (see
    /// `WatchIDEncoder`) can then refer to the saved cursor.
    func save(checkpoint: WatchCursor, as id: UInt64)

    /// The key's record on each replica of its partition.
    func replicas(of key: Key) async -> ReplicasReply

    /// A summary for health, metrics and the start page. Costs O(partitions).
    func status() async -> NodeStatus

    /// Returns `false` if `status` would report neither isolation nor a blocked event loop. It is much cheaper.
    func mayBeIsolatedOrBlocked() async -> Bool
}

extension NodeService {
    public var level: Int { ClusterLevel.newest }
    public var hasOnePartition: Bool { false }
    public func expiry(afterMilliseconds ttl: UInt64) -> UInt64 { clusterTime + ttl }

    public func submit(
        _ operations: [(id: Int, operation: Operation)], timeoutMilliseconds: Int,
        completion: @escaping @Sendable (Int, OperationResult) -> Void
    ) {
        for (id, operation) in operations {
            submit(operation, timeoutMilliseconds: timeoutMilliseconds) { completion(id, $0) }
        }
    }

    public func mayBeIsolatedOrBlocked() async -> Bool { true }

    /// Does nothing. A watch that resumes from an event ID that refers to a checkpoint then starts with a reset.
    public func save(checkpoint: WatchCursor, as id: UInt64) {}

    public func trace(
        _ operation: Operation, timeoutMilliseconds: Int
    ) async -> (result: OperationResult, path: WritePath?) {
        (await execute(operation, timeoutMilliseconds: timeoutMilliseconds), nil)
    }

    /// Runs an operation like `submit`, for callers that can wait.
    public func execute(_ operation: Operation, timeoutMilliseconds: Int) async -> OperationResult {
        await withCheckedContinuation { continuation in
            submit(operation, timeoutMilliseconds: timeoutMilliseconds) { continuation.resume(returning: $0) }
        }
    }
}

/// The outcome of an operation, and the leader that decided it.
public struct OperationResult: Hashable, Sendable {
    public var outcome: Outcome
    /// The name of the leader that decided the outcome, if any.
    public var leader: String?

    public init(outcome: Outcome, leader: String?) {
        self.outcome = outcome
        self.leader = leader
    }
}

/// A request for one page of keys.
public struct ListRequest: Hashable, Sendable {
    /// Lists only keys that start with these bytes; empty means all keys.
    public var prefix: [UInt8]
    /// Lists only keys greater than this key.
    public var after: Key?
    /// The maximum number of entries in the page, from 1 to 1000.
    public var limit: Int
    public var values: Bool
    /// Whether to list only this node's own records, without contacting other nodes.
    public var localOnly: Bool
    /// Whether the page may include uncommitted keys from the partitions whose committed keys could not be listed. This
    /// takes effect only while a disk in the cluster is full.
    package var acceptsUncommitted = false
    /// Whether the page must be from one moment. A caller that joins several pages gains nothing from that.
    package var needsOneMoment: Bool = true
    /// The parts of the page that the caller does not need. A node may return them anyway, except as `KeyCounter`
    /// specifies.
    package var trimming = ListTrimming()
    /// If set, only the partitions with these indexes are listed. Only a `KeyCounter` supports this.
    package var partitionRange: Range<Int>?

    public init(prefix: [UInt8], after: Key?, limit: Int, values: Bool, localOnly: Bool) {
        self.prefix = prefix
        self.after = after
        self.limit = limit
        self.values = values
        self.localOnly = localOnly
    }

    /// The partitions to list, in a cluster with `count` partitions.
    func partitions(of count: Int) -> [PartitionID] {
        let matching: Range<Int> = Slot.partitions(matching: prefix, of: count)
        return matching.clamped(to: partitionRange ?? matching).map { PartitionID(UInt16($0)) }
    }
}

/// A node whose `list` supports `ListTrimming.countsOnly` and `ListRequest.partitionRange`.
package protocol KeyCounter: NodeService {
    var partitionCount: Int { get }
}

/// A request to watch a key or a key prefix.
public struct WatchRequest: Hashable, Sendable {
    /// Reports only keys that start with these bytes; empty means all keys.
    public var prefix: [UInt8]
    public var values: Bool
    /// The position to resume from, where an earlier watch on any node stopped. With `nil`, the watch starts now.
    public var after: WatchCursor?
    /// The only key to report, if the watch is for a single key. Its bytes equal `prefix`.
    public private(set) var key: Key?
    /// A fast path that sends small reports directly from the connection's event loop, instead of passing them to the
    /// callback of `NodeService.watch`.
    package var fastPath: WatchFastPath?

    public init(key: Key, values: Bool, after: WatchCursor?) {
        self.init(prefix: key.bytes, values: values, after: after)
        self.key = key
    }

    public init(prefix: [UInt8], values: Bool, after: WatchCursor?) {
        self.prefix = prefix
        self.values = values
        self.after = after
    }

    /// Compares everything except `fastPath`, which only changes how reports are delivered.
    public static func == (one: Self, other: Self) -> Bool {
        one.prefix == other.prefix && one.values == other.values && one.after == other.after && one.key == other.key
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(prefix)
        hasher.combine(after)
    }
}

/// One batch of changes that a watch delivers to the watcher, with the position to resume from.
public struct WatchReport: Sendable {
    /// Committed records, in order for each key. A tombstone with an expiry time marks a value that expired.
    public var changes: [ChosenChange] = []
    /// Whether earlier changes may be missing, so that the watcher has to list the existing keys. A watch that does not
    /// resume an earlier one always begins with a reset. Every write that is acknowledged after a reset will be
    /// reported.
    public var isReset = false
    /// The watcher's position after this report.
    public var cursor: WatchCursor
    /// Whether the watch is still catching up, or cannot follow one of its partitions.
    package var isBehind: Bool = false
    /// Whether the report is part of a backlog, of which more follows immediately.
    package var isPartial: Bool = false
    /// The cache of encoded event IDs that this watcher shares with other watchers at the same cursor, if any.
    var sharedEventIDs: SharedWatchIDs?

    public init(changes: [ChosenChange] = [], isReset: Bool = false, cursor: WatchCursor) {
        self.changes = changes
        self.isReset = isReset
        self.cursor = cursor
    }

    /// Whether the change at `index` is the last one of its transaction, or is not part of one. A transaction is never
    /// split between reports.
    package func endsTransaction(at index: Int) -> Bool {
        guard index + 1 < changes.count, let transaction = changes[index].transaction,
            changes[index + 1].transaction == transaction
        else { return true }
        // A transaction is identified by a version, and two partitions can use the same version, so the partitions are
        // compared too.
        let partitions = max(1, cursor.versions.count)
        return changes[index].key.partition(of: partitions) != changes[index + 1].key.partition(of: partitions)
    }
}

/// One page of a key listing.
public struct ListReply: Hashable, Sendable {
    public struct Entry: Hashable, Sendable {
        public var key: Key
        public var record: Record
        /// The whole length of the value in bytes, if the leader may have truncated it.
        package var valueSize: Int?

        public init(key: Key, record: Record) {
            self.key = key
            self.record = record
        }
    }

    public var entries: [Entry]
    /// The key after which the next page starts; `nil` on the last page. This page is complete up to this key, and more
    /// keys may follow. The key may be greater than the last entry, and there may be no entries at all, because a page
    /// also ends after 4 MiB of values, or after many deleted or corrupt records.
    public var resumeAfter: Key?
    /// The partitions that could not be read. Their keys are missing from this page.
    public var incomplete: [PartitionID]
    /// Whether the page is incomplete while a disk in the cluster is full. If no write quorum has space for a value,
    /// the value stays uncommitted, and its partition cannot be listed until the value is deleted or stored.
    package var isBlockedBySpace = false
    /// The number of keys that the leaders counted instead of returning them. Each leader stops at another key, so the
    /// number is useful only if `resumeAfter` is `nil` or a single partition was listed.
    package var keyCount: Int = 0
    /// Whether the page shows the partitions that it covers at one moment.
    package var isOneMoment: Bool = false

    public init(entries: [Entry], resumeAfter: Key?, incomplete: [PartitionID]) {
        self.entries = entries
        self.resumeAfter = resumeAfter
        self.incomplete = incomplete
    }

    /// The reply of a node that cannot list any partition.
    static func unavailable(partitionCount partitions: Int) -> ListReply {
        ListReply(entries: [], resumeAfter: nil, incomplete: (0..<partitions).map { PartitionID(UInt16($0)) })
    }
}

/// The record of one key on each replica of its partition.
public struct ReplicasReply: Hashable, Sendable {
    public struct Replica: Hashable, Sendable {
        public enum State: String, Hashable, Sendable {
            case ok
            /// Nothing is stored for the key.
            case missing
            /// The record is corrupt.
            case damaged
            case unreachable
        }

        public var node: String
        public var isLeader: Bool
        public var state: State
        public var record: Record?

        public init(node: String, isLeader: Bool, state: State, record: Record?) {
            self.node = node
            self.isLeader = isLeader
            self.state = state
            self.record = record
        }
    }

    public var partition: PartitionID
    public var leader: String?
    public var replicas: [Replica]

    public init(partition: PartitionID, leader: String?, replicas: [Replica]) {
        self.partition = partition
        self.leader = leader
        self.replicas = replicas
    }
}
