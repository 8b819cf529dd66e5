import KVProtocols
import KVReplication
import KVStorage
import Logging

/// Tracks full and stalled disks, here and on peers, and decides which writes there is space for.
final class DiskState {
    /// A full node repeats its notice at this interval in milliseconds, because a busy link may drop one.
    private static let noticeInterval: UInt64 = 250
    private static let noticeLifetime: UInt64 = 1_000
    /// The ballast covers smaller writes if the disk has filled up since it was last measured.
    private static let largeWriteBytes: Int = 2 << 20

    private let context: CoreContext
    private let storage: NodeStorage
    private let cluster: ClusterState
    private let peers: Peers
    private let probe: DiskProbe?
    /// When each peer last reported a full disk. A leader must know: a value that too few replicas can store has no
    /// outcome, and its key can't be read until they can.
    private var fullPeers: [NodeID: UInt64] = [:]
    private var noticeSentAt: UInt64?
    private var allowance: WriteAllowance
    private var journalWatch = JournalWatch()
    private var isDegradationLogged = false
    private var isPoolFailureLogged = false

    init(context: CoreContext, cluster: ClusterState, peers: Peers, probe: DiskProbe?) {
        (self.context, storage, self.cluster, self.peers, self.probe) = (
            context, context.storage, cluster, peers, probe
        )
        allowance = WriteAllowance(
            bufferLimit: context.storage.overlayLimitBytes, partitions: context.settings.partitions)
    }

    /// Whether nothing can be stored at the moment.
    var refusesWrites: Bool {
        let code = storage.degradation?.code
        return code == .full || code == .readOnly || storage.isDamaged
    }

    /// How long the journal or the probe has been waiting for a sync.
    var syncMilliseconds: UInt64 { max(journalWatch.stalledMilliseconds, probe?.pendingMilliseconds ?? 0) }

    // MARK: Space

    func noteFull(_ peer: NodeID) { fullPeers[peer] = context.now }

    var isAnyFull: Bool { refusesWrites || fullPeers.values.contains { context.now < $0 + Self.noticeLifetime } }

    /// See `PartitionMachine.fullNodes`. If this node cannot even store deletes, any peer is a better leader.
    func fullNodes() -> [NodeID] {
        let own: [NodeID] = refusesWrites ? [cluster.me] : []
        guard !fullPeers.isEmpty, own.isEmpty || storage.isDiskLow, !storage.isStuck else { return own }
        forgetOldNotices()
        return own + fullPeers.keys.sorted()
    }

    /// Notifies the peers while the disk is full. Returns whether other nodes should lead.
    func announce() -> Bool {
        guard refusesWrites else {
            noticeSentAt = nil
            return storage.isStuck
        }
        if noticeSentAt.map({ context.now >= $0 + Self.noticeInterval }) ?? true {
            noticeSentAt = context.now
            peers.broadcast(.full)
        }
        return true
    }

    /// Why this node, as the leader, must not propose the write.
    /// - Parameter mayStoreNotes: whether the write comes from an application; see `ReclaimNote`.
    func refusal(
        of operation: Operation, in partition: PartitionID, membership: @autoclosure () -> Membership,
        mayStoreNotes: @autoclosure () -> Bool = false
    ) -> Refusal? {
        var areNotes: Bool { mayStoreNotes() && acceptsNotes && operation.storesOnlyNotes }
        if storage.isDamaged { return .failed }
        if refusesWrites, !(storage.isDiskLow && (operation.freesSpace || areNotes)) { return .full }
        if !fullPeers.isEmpty, lacksSpace(in: membership()), !fullPeersAccept(operation), !areNotes { return .full }
        if storage.isOverLimit {
            guard !storage.isFarOverLimit else { return .overloaded }
            // On a full disk, only deletes can make the space that the write buffer needs for its flush.
            if refusesWrites { return nil }
            guard !storage.isStuck, allowance.admit(operation, in: partition) else { return .overloaded }
        } else {
            allowance.renew()
        }
        if operation.storedBytes > Self.largeWriteBytes { measureSpace() }
        // The margin keeps a leader from proposing a write that followers with the same free space would drop.
        return storage.isAheadOfFreeSpace || storage.hasSpace(for: operation.storedBytes * 5 / 4) || areNotes
            ? nil : .full
    }

    /// Whether a write without a `refusal` has to wait, because the disk may not have space for more unflushed writes.
    /// On a full disk, such a write frees space.
    func awaitsFlush(_ operation: Operation) -> Bool {
        storage.isAheadOfFreeSpace && !operation.freesSpace && !refusesWrites
    }

    var acceptsNotes: Bool { cluster.level >= ClusterLevel.reclaimNotes }

    /// Whether there is no space for the message, which its sender then resends. All records are dropped while the
    /// write buffer is far over its limit or the backend is corrupt, and values while they do not fit on the disk.
    func isTooFull(for message: Message) -> Bool {
        guard let bytes = message.storedBytes else { return false }
        if storage.isFarOverLimit || storage.isDamaged { return true }
        guard bytes > 0 else { return false }
        if bytes > Self.largeWriteBytes { measureSpace() }
        if storage.takesDeletesOnly || storage.isFarAheadOfFreeSpace { return true }
        if storage.hasSpace(for: bytes) { return false }
        // No flush will help, so the leader and the operator must know.
        if !storage.isAheadOfFreeSpace { storage.noteNoSpace(for: bytes) }
        return true
    }

    /// Whether `isTooFull` is false for each of the records, and for all together.
    func hasRoom(for writes: [KeyRecord]) -> Bool {
        !storage.isFarOverLimit && !storage.isDamaged && !storage.takesDeletesOnly && !storage.isFarAheadOfFreeSpace
            && storage.hasSpace(for: writes.reduce(0) { $0 + max(1, $1.record.value?.count ?? 0) })
    }

    /// Whether to store a message although `isTooFull`, because the nodes with space are no write quorum.
    ///
    /// The leader then admits no new values, so this one was in flight or left by an earlier leader. Until it is
    /// committed it blocks transactions on its keys and scans of its partition, and so the deletes that would free
    /// space. It needs space only in the journal: a flush that finds the disk full applies later deletes first.
    func makesException(for message: Message, in partition: PartitionID, membership: @autoclosure () -> Membership?)
        -> Bool
    {
        // No commit waits for a repair.
        if case .copyAll = message { return false }
        guard refusesWrites, !storage.isDamaged, !storage.isOverLimit, !storage.isJournalRejected,
            journalWatch.stalledMilliseconds == 0,
            let bytes = message.storedBytes, let membership = membership(), let policy = cluster.map?.unsizedPolicy
        else { return false }
        forgetOldNotices()
        let withSpace = membership.everyone.filter { peers.connected.contains($0) && fullPeers[$0] == nil }
        guard !membership.isWriteQuorum(withSpace, policy: policy) else { return false }
        measureSpace()
        return max(bytes, message.bytes) + promisedBytes(before: message, in: partition)
            <= storage.journalSpaceForValues
    }

    /// The journal space for the writes of begun transactions that take precedence over the message. If there is not
    /// enough for all of them, some must still finish, so that deletes in their partitions can free space for the rest.
    private func promisedBytes(before message: Message, in partition: PartitionID) -> Int {
        guard case .accept(_, let record) = message, storage.unapplied.contains(record.version, in: partition) else {
            return storage.unapplied.bytes { other, _ in other != partition }
        }
        // A leader cannot drop its own writes.
        return storage.unapplied.bytes { _, leader in leader == cluster.me }
    }

    private func measureSpace() {
        // The event loop must not wait for a disk that is slow to respond.
        if syncMilliseconds < 100, !context.prefetcher.isSlow { storage.measureFreeSpace() }
    }

    private func forgetOldNotices() { fullPeers = fullPeers.filter { context.now < $0.value + Self.noticeLifetime } }

    /// Older releases drop every transaction on a full disk, which would leave it without an outcome and its keys
    /// locked.
    private func fullPeersAccept(_ operation: Operation) -> Bool {
        if case .transaction = operation, cluster.level < ClusterLevel.transactionLimits { return false }
        return operation.freesSpace
    }

    /// Whether the full disks of peers keep a value from reaching a write quorum.
    func lacksSpace(in membership: Membership) -> Bool {
        forgetOldNotices()
        guard let policy = cluster.map?.unsizedPolicy else { return false }
        let reachable = membership.everyone.filter { $0 == cluster.me || peers.connected.contains($0) }
        // Even with the full disks there may be no quorum: then that is the reason to give.
        return membership.isWriteQuorum(reachable, policy: policy)
            && !membership.isWriteQuorum(reachable.filter { fullPeers[$0] == nil }, policy: policy)
    }

    // MARK: Logging

    /// The storage retries several times a second, so only the first error of a period is logged.
    func noteDegraded(_ error: StorageError) {
        if !isDegradationLogged { context.logger.warning("storage is degraded", metadata: ["error": "\(error)"]) }
        isDegradationLogged = true
    }

    func noteRecovery() {
        guard isDegradationLogged, storage.degradation == nil else { return }
        context.logger.notice("storage recovered")
        isDegradationLogged = false
    }

    /// Tracks and logs stalls, which produce no storage event.
    func tick() {
        if let hang = storage.hang { noteDegraded(hang) }
        if !isPoolFailureLogged, let error = context.prefetcher.failure {
            isPoolFailureLogged = true
            context.logger.error(
                "failed to start reader threads: slow reads will block the event loop until the node is restarted",
                metadata: ["error": "\(error)"])
        }
        probe?.tick(durable: storage.durable, now: context.now)
        guard storage.failure == nil, !storage.isJournalRejected else { return journalWatch = JournalWatch() }
        switch journalWatch.look(appended: storage.appended, durable: storage.durable, now: context.now) {
        case nil:
            break
        case .stalled:
            context.logger.warning(
                "journal sync stalled for more than a second: this node cannot acknowledge writes",
                metadata: ["durable": "\(storage.durable)", "appended": "\(storage.appended)"])
        case .over(let milliseconds):
            context.logger.notice("journal sync resumed", metadata: ["stalled_ms": "\(milliseconds)"])
        }
    }
}
