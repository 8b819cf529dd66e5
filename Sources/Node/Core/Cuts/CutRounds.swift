import KVPeers
import KVProtocols
import KVReplication

/// The two rounds of one attempt to take a cut across partitions.
///
/// `@unchecked Sendable`: it is created and used only on the core's thread, where its requests complete too.
final class CutRounds: @unchecked Sendable {
    /// The least time that round 2 gets, even if round 1 has lasted until the deadline.
    private static let secondRoundMilliseconds: UInt64 = 500
    /// The least time to wait for a node that only confirms.
    private static let confirmationMilliseconds: UInt64 = 100

    private let coordinator: CutCoordinator
    private let limit: UInt64
    private let usesBarriers: Bool
    private let deadline: UInt64
    private let begunAt: UInt64
    private var completion: (@Sendable (CutAttempt) -> Void)?
    private var attempt = CutAttempt()
    private var leaders: [LeaderReply] = []
    /// The memberships at the start of round 2.
    private var quorums: (memberships: [Membership], policy: ReplicationPolicy) = ([], .standard)
    /// The partitions that wait for followers to confirm their leaders. `second` is this node if it has confirmed,
    /// and otherwise the leader again.
    private var unconfirmed: [(partition: PartitionID, leader: NodeID, second: NodeID)] = []
    private var confirmations: [(node: NodeID, partitions: PartitionSet)] = []
    private var awaitedLeaders: Set<NodeID> = []
    private var silentLeaders: Set<NodeID> = []
    private var awaitedCount: Int = 0
    private var results: [NodeID: HoldResult] = [:]

    init(
        _ coordinator: CutCoordinator, limit: UInt64, usesBarriers: Bool, deadline: UInt64,
        completion: @escaping @Sendable (CutAttempt) -> Void
    ) {
        self.coordinator = coordinator
        self.limit = limit
        self.usesBarriers = usesBarriers
        self.deadline = deadline
        self.completion = completion
        begunAt = coordinator.context.now
    }

    func begin(_ groups: [LeaderReply], _ subject: HoldSubject) {
        let hold: ([PartitionID]) -> PeerRequest = { [limit] in .hold($0, limit: UInt32(clamping: limit), subject) }
        coordinator.requests.send(to: groups, deadline: deadline, hold) { self.beginSecondRound($0) }
    }

    /// Every cut has been taken and no hold has ended, so now is the moment that the attempt reads, if it passes.
    private func beginSecondRound(_ replies: [LeaderReply]) {
        leaders = replies
        let now: UInt64 = coordinator.context.now
        attempt.nextLimit = 2 * limit
        if replies.allSatisfy({ $0.reply != nil }) {
            coordinator.recordRound(milliseconds: now - begunAt)
            attempt.nextLimit = 2 * max(limit, now - begunAt)
        }
        if let map = coordinator.cluster.map { quorums = (map.partitions, map.unsizedPolicy) }
        var releases: [NodeID: HoldRelease] = [:]
        for group in replies {
            guard let leader = group.leader, case .held(let id, let held)? = group.reply, !held.isEmpty else {
                continue
            }
            releases[leader, default: HoldRelease()].hold = id
            awaitedLeaders.insert(leader)
            for one in held { plan(one, of: leader, in: &releases) }
        }
        awaitedCount = releases.count
        let leaderDeadline: UInt64 = max(deadline, now + Self.secondRoundMilliseconds)
        let followerDeadline: UInt64 = min(leaderDeadline, now + max(limit, Self.confirmationMilliseconds))
        for (node, release) in releases.sorted(by: { $0.key < $1.key }) {
            coordinator.requests.sendRequest(
                node, .release(release), deadline: release.hold == nil ? followerDeadline : leaderDeadline
            ) { self.receive($0, from: node) }
        }
        finishIfDecided()
    }

    /// Decides who confirms a partition's leader. This node asks the followers itself if it knows the leader's
    /// membership, because one message to each node then replaces a barrier in each partition.
    private func plan(_ held: HeldPartition, of leader: NodeID, in releases: inout [NodeID: HoldRelease]) {
        let index = Int(held.partition.rawValue)
        guard !usesBarriers, index < quorums.memberships.count, quorums.memberships[index].epoch == held.cut.epoch
        else { return releases[leader, default: HoldRelease()].barriers.append(held.partition) }
        // The leader confirms itself by reporting an intact hold.
        let me: NodeID = coordinator.cluster.me
        let second: NodeID = me != leader && coordinator.holds.confirms(held) ? me : leader
        guard !hasReadQuorum(held.partition, where: { $0 == leader || $0 == second }) else { return }
        unconfirmed.append((held.partition, leader, second))
        for node in quorums.memberships[index].everyone where node != leader && node != me {
            releases[node, default: HoldRelease()].confirmations.append(held)
        }
    }

    private func hasReadQuorum(_ partition: PartitionID, where hasConfirmed: (NodeID) -> Bool) -> Bool {
        quorums.memberships[Int(partition.rawValue)].hasReadQuorum(policy: quorums.policy, where: hasConfirmed)
    }

    private func receive(_ reply: PeerReply?, from node: NodeID) {
        awaitedCount -= 1
        if awaitedLeaders.remove(node) != nil, reply == nil { silentLeaders.insert(node) }
        if case .released(let result)? = reply {
            results[node] = result
            if !result.confirmed.isEmpty { recordConfirmation(of: result.confirmed, by: node) }
        }
        finishIfDecided()
    }

    private func recordConfirmation(of partitions: [PartitionID], by node: NodeID) {
        confirmations.append((node, PartitionSet(partitions)))
        unconfirmed.removeAll { partition, leader, second in
            hasReadQuorum(partition) { member in
                member == leader || member == second
                    || confirmations.contains { $0.node == member && $0.partitions.contains(partition) }
            }
        }
    }

    private func finishIfDecided() {
        guard awaitedLeaders.isEmpty, unconfirmed.isEmpty || awaitedCount == 0, let completion = completion.take()
        else { return }
        attempt.needsBarriers = usesBarriers || !unconfirmed.isEmpty
        attempt.passed.reserveCapacity(leaders.reduce(0) { $0 + $1.partitions.count })
        let lacksQuorum = PartitionSet(unconfirmed.map(\.partition))
        for group in leaders { judge(group, lacksQuorum: lacksQuorum) }
        if attempt.broken.isEmpty { attempt.nextLimit = limit }
        completion(attempt)
    }

    /// Sorts one leader's partitions into those that have passed and those that have not, and adds its page.
    private func judge(_ group: LeaderReply, lacksQuorum: PartitionSet) {
        let result: HoldResult = group.leader.flatMap { results[$0] } ?? HoldResult()
        let (intact, unreadable) = (PartitionSet(result.intact), PartitionSet(result.page?.unavailable ?? []))
        var cuts: ArraySlice<HeldPartition> = if case .held(_, let held)? = group.reply { held[...] } else { [] }
        var failed: [PartitionID] = []
        for partition in group.partitions {
            let isRead: Bool = intact.contains(partition) && !unreadable.contains(partition)
            let held: HeldPartition? = cuts.first?.partition == partition ? cuts.popFirst() : nil
            if isRead, let held, !lacksQuorum.contains(partition) {
                attempt.passed.append(held)
                continue
            }
            failed.append(partition)
            if isRead || result.broken.contains(partition) {
                attempt.broken.append(partition)
            } else {
                attempt.unavailable.append(partition)
            }
        }
        var page: HoldResult.Page? = result.page
        page?.unavailable = failed
        // A node that has responded without a page may still be the leader.
        let hasResponded: Bool = group.reply != nil && group.leader.map(silentLeaders.contains) == false
        let reply: PeerReply? = page?.reply ?? (hasResponded ? .list([], resumeAfter: nil, unavailable: failed) : nil)
        attempt.pages.append(LeaderReply(leader: group.leader, partitions: group.partitions, reply: reply))
    }
}
