import KVPeers
import KVProtocols
import KVReplication
import KVStorage

/// This node's side of cuts across partitions: the holds that it keeps as a leader, and its confirmations as a
/// follower. See "Cuts" in docs/maintainers/protocol.md.
final class NodeHolds {
    private struct Hold {
        let id: UInt64
        let partitions: [PartitionID]
        let page: ScannedPage?
        let bytes: Int
        /// The time from which writes no longer wait for the hold.
        let limit: UInt64
    }

    static let maximumCount: Int = 1_024
    /// The memory limit for the pages that wait for their second round.
    private static let maximumBytes: Int = 128 << 20
    /// How long a hold is kept after its limit, in case its coordinator is slow rather than gone.
    static let retentionMilliseconds: UInt64 = 5_000

    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let replicas: Replicas
    private let operations: OperationRunner
    /// The holds, oldest first.
    private var holds: [Hold] = []
    private var bytes: Int = 0
    /// The next time at which a hold reaches its limit or is discarded.
    private(set) var nextDeadline: UInt64 = .max

    init(context: CoreContext, cluster: ClusterState, peers: Peers, replicas: Replicas, operations: OperationRunner) {
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.replicas = replicas
        self.operations = operations
    }

    var count: Int { holds.count }

    /// The longest time for which a hold delays a write, in milliseconds. A node that stalls for longer is replaced as
    /// a leader.
    static func maximumLimit(_ settings: NodeSettings) -> UInt64 { max(500, settings.machine.electionTimeout) }

    private var mayVote: Bool { context.storage.failure == nil && cluster.rejectionReason == nil }

    /// Round 1: takes a cut in those of the partitions that this node can serve, and holds later commits in `range`.
    /// The caller must read as of the cut before any state machine is stepped.
    /// - Parameter limit: for how many milliseconds writes may wait.
    /// - Parameter page: a page that was scanned as of the cut. It is sent in round 2, so that its transfer does not
    ///   lengthen the holds of other nodes.
    /// - Returns: the cuts in the order of `partitions`, which `CutRounds` relies on.
    func begin(
        _ partitions: [PartitionID], range: HeldRange, limit: UInt32, page: ScannedPage? = nil
    ) -> (id: UInt64, held: [HeldPartition]) {
        let (id, pageBytes): (UInt64, Int) = (peers.newID(), page?.bytes ?? 0)
        guard mayVote, makeSpace(for: pageBytes) else { return (id, []) }
        operations.recordClientTraffic()
        let until: UInt64 = context.now + min(UInt64(limit), Self.maximumLimit(context.settings))
        var held: [HeldPartition] = []
        held.reserveCapacity(partitions.count)
        for partition in partitions {
            guard let cut = replicas[partition]?.beginHold(id, range, until: until) else { continue }
            held.append(HeldPartition(partition: partition, cut: cut))
        }
        guard !held.isEmpty else { return (id, []) }
        holds.append(Hold(id: id, partitions: held.map(\.partition), page: page, bytes: pageBytes, limit: until))
        bytes += pageBytes
        nextDeadline = min(nextDeadline, until)
        return (id, held)
    }

    /// Discards overdue holds while a limit is exceeded. Returns whether another hold fits.
    private func makeSpace(for pageBytes: Int) -> Bool {
        while holds.count >= Self.maximumCount || !holds.isEmpty && bytes + pageBytes > Self.maximumBytes {
            guard let index = holds.firstIndex(where: { $0.limit <= context.now }) else { return false }
            discard(at: index)
        }
        return true
    }

    /// Drops a hold that has passed its limit. No commit needs a step, because `advance` or a tick releases them.
    private func discard(at index: Int) {
        let hold: Hold = remove(at: index)
        for partition in hold.partitions { _ = replicas[partition]?.endHold(hold.id) }
    }

    private func remove(at index: Int) -> Hold {
        bytes -= holds[index].bytes
        if holds.count == 1 { nextDeadline = .max }
        return holds.remove(at: index)
    }

    /// Round 2: ends a hold, and confirms the cuts of other leaders.
    func release(_ release: HoldRelease, deadline: UInt64, completion: @escaping @Sendable (PeerReply?) -> Void) {
        var result = HoldResult()
        result.confirmed.reserveCapacity(release.confirmations.count)
        for held in release.confirmations where confirms(held) { result.confirmed.append(held.partition) }
        guard let index = holds.firstIndex(where: { $0.id == release.hold }) else {
            return completion(.released(result))
        }
        let (hold, requested): (Hold, PartitionSet) = (remove(at: index), PartitionSet(release.barriers))
        result.intact.reserveCapacity(hold.partitions.count)
        var barriers: [PartitionID] = []
        for partition in hold.partitions {
            guard case .intact(let isCommitted)? = replicas[partition]?.endHold(hold.id), mayVote else {
                result.broken.append(partition)
                continue
            }
            // A barrier also waits until the proposals before the cut are committed.
            if isCommitted, !requested.contains(partition) {
                result.intact.append(partition)
            } else {
                barriers.append(partition)
            }
        }
        releaseCommits(in: hold.partitions)
        PageBarriers.run(in: barriers, on: operations, now: context.now, deadline: deadline) { failed in
            result.intact += barriers.filter { !failed.contains($0) }
            guard let page = hold.page else { return completion(.released(result)) }
            page.unavailable.formUnion(result.broken + failed)
            page.whenChecked {
                result.page = HoldResult.Page($0)
                completion(.released(result))
            }
        }
    }

    /// Whether this node, as a member of the partition, still accepts the leader that took the cut.
    func confirms(_ held: HeldPartition) -> Bool {
        replicas.voter(in: held.partition, with: held.cut.ballot.node)?.confirms(held.cut) == true
    }

    /// Lets the writes continue whose holds have reached their limits, and discards abandoned holds.
    func advance() {
        guard context.now >= nextDeadline else { return }
        releaseCommits(in: replicas.partitions)
        for index in holds.indices.reversed() where context.now >= holds[index].limit + Self.retentionMilliseconds {
            discard(at: index)
        }
        let now: UInt64 = context.now
        nextDeadline = holds.map { now < $0.limit ? $0.limit : $0.limit + Self.retentionMilliseconds }.min() ?? .max
    }

    private func releaseCommits(in partitions: [PartitionID]) {
        for partition in partitions where replicas[partition]?.hasHeldCommits == true {
            replicas.step(partition, .releaseCommits)
        }
    }
}
