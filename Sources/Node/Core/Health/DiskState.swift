import KVProtocols
import KVReplication
import KVStorage

/// Tracks whether the disks of this node and its peers are full, and applies the `SpacePolicy` to operations and
/// messages.
///
/// A full disk may still accept deletes, `ReclaimNote`s, and *removals*: writes that remove elements from a value, such
/// as a pop from a list.
final class DiskState {
    /// How often a node with a full disk repeats that notice to its peers, in milliseconds, because a busy link may
    /// drop a notice.
    private static let noticeInterval: UInt64 = 250
    private static let noticeLifetime: UInt64 = 1_000
    /// The size above which a write triggers a new measurement of free space, in units of
    /// `NodeStorage.reserveUnitBytes`. Smaller writes need no measurement: even if the disk has filled up since the
    /// last one, they fit into the reserved space (the ballast).
    private static let largeWriteUnits = 8
    /// How many pause notes a full disk accepts into its reserved space. The count restarts when no disk is full. A
    /// pause note is the marker with which a restore pauses an application (`ReclaimNote.isPauseMarker`). The number is
    /// limited because any client can send them.
    static let maximumPauseNotes = 256

    let monitor: DiskMonitor
    private let context: CoreContext
    private let storage: NodeStorage
    private let cluster: ClusterState
    private let peers: Peers
    /// When each peer last reported a full disk. A leader must not propose a write that too few replicas can store,
    /// because the write would stay unresolved, and its key would be unreadable until enough replicas can store it.
    private var fullNoticeTimes: [NodeID: UInt64] = [:]
    /// The peers with a full disk that still had space for removals at their last notice.
    private var peersAcceptingRemovals: Set<NodeID> = []
    private var lastNotice: (sentAt: UInt64, takesRemovals: Bool)?
    private var allowance: WriteAllowance
    private var pauseNoteCount = 0

    init(context: CoreContext, cluster: ClusterState, peers: Peers, probe: DiskProbe?) {
        self.context = context
        storage = context.storage
        self.cluster = cluster
        self.peers = peers
        monitor = DiskMonitor(context: context, probe: probe)
        allowance = WriteAllowance(
            bufferLimit: context.storage.overlayLimitBytes, partitions: context.settings.partitions)
    }

    /// Whether the disk currently rejects writes.
    var rejectsWrites: Bool { storage.diskCondition != .writable }

    // MARK: Peers

    func recordFullPeer(_ peer: NodeID) {
        fullNoticeTimes[peer] = context.now
        peersAcceptingRemovals.remove(peer)
    }

    func recordPeerAcceptsRemovals(_ peer: NodeID) { peersAcceptingRemovals.insert(peer) }

    var isAnyDiskFull: Bool {
        rejectsWrites || fullNoticeTimes.values.contains { context.now < $0 + Self.noticeLifetime }
    }

    /// Returns the nodes with a full disk: see `PartitionMachine.fullNodes`. If this node cannot even store deletes,
    /// the peers are omitted, because any peer is a better leader.
    func fullNodes() -> [NodeID] {
        let localNodeIfFull: [NodeID] = rejectsWrites ? [cluster.me] : []
        guard !fullNoticeTimes.isEmpty, localNodeIfFull.isEmpty || storage.isDiskLow, !storage.isBackendBlockingWrites
        else {
            return localNodeIfFull
        }
        removeExpiredNotices()
        return localNodeIfFull + fullNoticeTimes.keys.sorted()
    }

    /// Notifies the peers while the disk is full. Returns whether this node should transfer its leaderships.
    func announceIfFull() -> Bool {
        guard rejectsWrites else {
            lastNotice = nil
            if pauseNoteCount > 0, !isAnyDiskFull { pauseNoteCount = 0 }
            return storage.isBackendBlockingWrites
        }
        let takesRemovals = storage.spacePolicy(for: .max).acceptsRemoval(pendingTransactionBytes)
        if lastNotice.map({ context.now >= $0.sentAt + Self.noticeInterval || $0.takesRemovals != takesRemovals })
            ?? true
        {
            lastNotice = (context.now, takesRemovals)
            peers.broadcast(.diskFull)
            if takesRemovals { peers.broadcast(.acceptsRemovals) }
        }
        return true
    }

    // MARK: Admission

    /// Decides whether this node, as the leader, may propose the write.
    /// - Parameter mayStoreReclaimNotes: whether the write comes from a `PartitionApplication`, such as Redis; see
    ///   `ReclaimNote`.
    func admit(
        _ operation: Operation, in partition: PartitionID, membership: @autoclosure () -> Membership,
        mayStoreReclaimNotes: @autoclosure () -> Bool = false
    ) -> SpacePolicy.Decision {
        let isReclaimNoteWrite = operation.storesOnlyReclaimNotes && mayStoreReclaimNotes()
        var write = SpacePolicy.Write(
            operation.freesSpace
                ? .deletes : isReclaimNoteWrite ? .reclaimNotes : operation.putsOnlyRemoveData ? .removals : .values,
            bytes: operation.journalBytes)
        write.isBlockedByPeers =
            !fullNoticeTimes.isEmpty && !isReclaimNoteWrite && !operation.freesSpace
            && lacksQuorumWithSpace(
                in: membership(), assumingSpaceOn: write.kind == .removals ? peersAcceptingRemovals : [])
        var policy = policy(for: write.bytes)
        if write.kind == .removals, rejectsWrites {
            policy.space = storage.freeSpace
            write.bytes += pendingTransactionBytes
        }
        let isThrottled = policy.writeBuffer != .belowLimit
        if isThrottled {
            write.fitsPartitionAllowance = allowance.fits(operation, in: partition)
        } else {
            allowance.reset()
        }
        let decision = policy.decideAsLeader(write: write)
        if isThrottled, decision == .accept { allowance.charge(operation, in: partition) }
        return decision == .full ? admitAsPause(operation) : decision
    }

    /// Admits a write to a full disk if it is a pause note (`ReclaimNote.isPauseMarker`) within `maximumPauseNotes`.
    /// Followers store it like any other `ReclaimNote`.
    private func admitAsPause(_ operation: Operation) -> SpacePolicy.Decision {
        guard case .put(let key, let value, _, _) = operation, ReclaimNote.isPauseMarker(key, value),
            pauseNoteCount < Self.maximumPauseNotes
        else { return .full }
        let decision = policy(for: value.count).decideAsLeader(
            write: SpacePolicy.Write(.reclaimNotes, bytes: value.count))
        if decision == .accept { pauseNoteCount += 1 }
        return decision
    }

    /// Whether there is no space to store the message's records. The sender resends such a message later.
    func isTooFull(for message: Message) -> Bool {
        guard let bytes = message.journalBytes else { return false }
        let decision = policy(for: bytes).decideAsFollower(valueBytes: bytes)
        // No flush will free enough space, so the leader and the operator must be notified.
        if decision == .full, !storage.acceptsDeletesOnly { storage.recordOversizedWrite(of: bytes) }
        return decision != .accept
    }

    /// Whether the message copies records to a replica that a partition move is adding to this node, and must wait for
    /// space. The controller only estimates a partition's size, and abandons a move that turns out not to fit.
    func mustPostponeMove(_ message: Message, membership: @autoclosure () -> Membership?) -> Bool {
        switch message {
        case .copy, .copyAll:
            return membership()?.withoutFullAddedMembers([cluster.me]) != nil
                && !storage.hasSpaceForMove(ofBytes: message.journalBytes ?? 0)
        default:
            return false
        }
    }

    /// Whether a follower has space for each of these records and for all of them together, by the rule of `isTooFull`.
    func hasSpace(for writes: [KeyRecord]) -> Bool {
        let bytes = writes.reduce(0) { $0 + max(1, $1.record.value?.count ?? 0) }
        return storage.spacePolicy(for: bytes).decideAsFollower(valueBytes: bytes) == .accept
    }

    private func policy(for bytes: Int) -> SpacePolicy {
        if bytes > Self.largeWriteUnits * storage.reserveUnitBytes { measureSpace() }
        return storage.spacePolicy(for: bytes)
    }

    /// Whether to store a message despite `isTooFull`, because the nodes with space do not form a write quorum.
    ///
    /// Without such a quorum, the leader admits no new values, so the message's value was already in flight or was left
    /// by an earlier leader. Until that value is committed, it blocks transactions on its keys and scans of its
    /// partition, and therefore the deletes that would free space. The value needs space only in the journal, not in
    /// the backend: a flush that finds the disk full first applies the deletes that follow the value.
    func mustStoreDespiteFullDisk(
        for message: Message, in partition: PartitionID, membership: @autoclosure () -> Membership?
    )
        -> Bool
    {
        // `copyAll` belongs to a repair, and no commit waits for a repair.
        if case .copyAll = message { return false }
        guard rejectsWrites, !storage.isJournalBlocked, !monitor.isJournalStalled,
            let bytes = message.journalBytes, let membership = membership(), let policy = cluster.map?.unsizedPolicy
        else { return false }
        removeExpiredNotices()
        let withSpace = membership.everyone.filter { peers.connected.contains($0) && fullNoticeTimes[$0] == nil }
        guard !membership.isWriteQuorum(withSpace, policy: policy) else { return false }
        measureSpace()
        return storage.spacePolicy(for: .max)
            .mayUseReserve(
                bytes: max(bytes, message.estimatedBytes) + priorityTransactionBytes(over: message, in: partition))
    }

    /// The journal space needed for the writes of all transactions in progress.
    private var pendingTransactionBytes: Int { storage.unappliedWrites.bytes { _, _ in true } }

    /// Returns the journal space needed for the writes of transactions in progress that take precedence over the
    /// message. Not all transactions take precedence: if the space does not suffice for all of them, some must still
    /// finish, so that deletes in their partitions can free space for the rest.
    private func priorityTransactionBytes(over message: Message, in partition: PartitionID) -> Int {
        guard case .accept(_, let record) = message, storage.unappliedWrites.contains(record.version, in: partition)
        else {
            return storage.unappliedWrites.bytes { other, _ in other != partition }
        }
        // The message belongs to a transaction in progress. Only the transactions that this node leads take precedence,
        // because a leader cannot drop its own writes.
        return storage.unappliedWrites.bytes { _, leader in leader == cluster.me }
    }

    private func measureSpace() {
        // The event loop must not wait for a disk that is slow to respond.
        if monitor.syncWaitMilliseconds < 100, !context.prefetcher.isSlow { storage.measureFreeSpace() }
    }

    private func removeExpiredNotices() {
        fullNoticeTimes = fullNoticeTimes.filter { context.now < $0.value + Self.noticeLifetime }
    }

    /// Whether the full disks of peers prevent a value from reaching a write quorum.
    /// - Parameter accepting: full peers that would store the value anyway.
    func lacksQuorumWithSpace(in membership: Membership, assumingSpaceOn accepting: Set<NodeID> = []) -> Bool {
        removeExpiredNotices()
        guard let policy = cluster.map?.unsizedPolicy else { return false }
        let reachable = membership.everyone.filter { $0 == cluster.me || peers.connected.contains($0) }
        // If there is no quorum even with the full peers, the client should get a quorum error rather than a disk-full
        // error.
        return membership.isWriteQuorum(reachable, policy: policy)
            && !membership.isWriteQuorum(
                reachable.filter { fullNoticeTimes[$0] == nil || accepting.contains($0) }, policy: policy)
    }
}
