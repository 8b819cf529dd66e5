import KVProtocols

/// The working state of one call of `MovePlanner.plan`.
struct PlannerPass {
    let input: MovePlanner.Input
    private(set) var steps: [MovePlanner.Step] = []
    private(set) var shortage = SpaceShortage()
    private var space: SpaceBudget
    private var partitions: [Membership]
    private var hasStep: [Bool]
    private let condition: [NodeID: FailureDetector.Condition]
    private let draining: Set<NodeID>
    private let isolation: ZoneIsolation

    private let limit: Int
    private let limitPerNode: Int
    private var inFlight = 0
    /// For each node, the number of moves in progress in which it receives a replica.
    private var receiving: [NodeID: Int] = [:]
    private var sending: [NodeID: Int] = [:]

    init(_ input: MovePlanner.Input, limit: Int, limitPerNode: Int) {
        self.input = input
        self.limit = limit
        self.limitPerNode = limitPerNode
        partitions = input.partitions
        space = input.space.afterMoves(in: input.partitions)
        hasStep = Array(repeating: false, count: input.partitions.count)
        condition = Dictionary(input.nodes.map { ($0.id, $0.condition) }) { first, _ in first }
        draining = Set(input.nodes.filter(\.isDraining).map(\.id))
        isolation = ZoneIsolation(
            input.nodes.map { PlacementNode(id: $0.id, zone: $0.zone).excludingSiblings($0.excludesSiblings) })
        for partition in partitions.indices { count(partition, by: 1) }
    }

    /// Adds the partition's move, if any, to the counts of moves in progress if `change` is 1, or subtracts it if
    /// `change` is -1.
    private mutating func count(_ partition: Int, by change: Int) {
        let membership = partitions[partition]
        guard membership.isJoint else { return }
        inFlight += change
        for node in membership.newcomers { receiving[node, default: 0] += change }
        if let leader = input.leaders[partition]?.node { sending[leader, default: 0] += change }
    }

    /// Whether the move to `next` may begin: the concurrency limits allow it, the new members have enough disk space,
    /// and the partition has an intact replica. A change without a joint membership copies nothing, and is always
    /// allowed.
    private func isWithinLimits(_ partition: Int, for next: Membership) -> Bool {
        guard next.isJoint else { return true }
        // Without an intact replica the move could not finish, and would make the remaining keys unavailable.
        if input.quarantined[partition]?.isSuperset(of: partitions[partition].members) == true { return false }
        let newcomers = next.newcomers
        guard newcomers.allSatisfy({ space.fits(partition, on: $0) }) else { return false }
        guard inFlight < limit, newcomers.allSatisfy({ receiving[$0, default: 0] < limitPerNode }) else { return false }
        guard !newcomers.isEmpty, let leader = input.leaders[partition]?.node else { return true }
        return sending[leader, default: 0] < limitPerNode
    }

    private func isLive(_ node: NodeID) -> Bool { condition[node]?.isLive ?? false }
    private func isLost(_ node: NodeID) -> Bool { condition[node] ?? .lost == .lost }

    /// Whether every active member set has enough live nodes to elect a leader and commit writes.
    private func hasQuorum(_ membership: Membership) -> Bool {
        let live = membership.everyone.filter(isLive)
        return membership.canWork(with: live, policy: input.policy)
    }

    /// Whether `next` has a live quorum and respects zone isolation. Every step that chooses members requires both.
    private func isSafe(_ next: Membership, for partition: Int) -> Bool {
        hasQuorum(next) && isolation.allows(next.members, after: partitions[partition])
    }

    private mutating func take(_ partition: Int, _ membership: Membership, _ kind: MovePlanner.Step.Kind) {
        steps.append(MovePlanner.Step(partition: partition, membership: membership, kind: kind))
        space.charge(partition, to: membership.newcomers.filter { !partitions[partition].contains($0) })
        count(partition, by: -1)
        partitions[partition] = membership
        count(partition, by: 1)
        hasStep[partition] = true
    }

    private func placementNodes(settledOnly: Bool) -> [PlacementNode] {
        input.nodes.map { node in
            PlacementNode(
                id: node.id, zone: node.zone, keeps: node.condition != .lost && !node.isDraining,
                accepts: node.condition == .up && !node.isDraining && (node.isSettled || !settledOnly),
                isLive: node.condition.isLive, weight: node.weight
            ).excludingSiblings(node.excludesSiblings)
        }
    }

    // MARK: Moves in progress

    mutating func advanceMove(_ partition: Int, isRepair: Bool) {
        let membership = partitions[partition]
        guard let previous = membership.previous else { return }
        let rebuild = rebuild(of: partition)
        if !input.isHalted, let next = rebuild.keepingIntactReplica() {
            if isSafe(next, for: partition) { return take(partition, next, .evict) }
            // Zone isolation forbids keeping the intact replica, because its replacement is in the same zone. Revert
            // the move, so that the corrupt replica can be evicted from the previous member set.
            if !isolation.allows(next.members, after: membership), let back = membership.moving(to: previous),
                !back.isJoint, hasQuorum(back)
            {
                return take(partition, back, .revert)
            }
        }
        if let full = input.outOfSpace[partition], let next = membership.withoutNewcomers(full), hasQuorum(next) {
            return take(partition, next, next.isJoint ? .retarget : .revert)
        }
        if let leader = input.leaders[partition], leader.epoch == membership.epoch, leader.isSynced,
            !isStillCopying(membership, leader, corrupt: rebuild.corrupt), rebuild.mayFinish(under: leader)
        {
            let final = rebuild.finishing(replicas: input.policy.replicas) { !isLost($0) && !draining.contains($0) }
            if isSafe(final, for: partition) { take(partition, final, .finish) }
            return
        }
        guard !input.isHalted else { return }
        let isWhole = previous.allSatisfy { isLive($0) && !draining.contains($0) }
        let isBroken = membership.members.contains(where: isLost)
        // After a recovery, committed records may exist on only one replica until the move has finished.
        let canRevert = membership.previousQuorum != .recovery
        if isWhole, canRevert, isRepair || isBroken, let back = membership.moving(to: previous) {
            take(partition, back, .revert)
        } else if isBroken {
            retarget(partition, previous: previous)
        }
    }

    /// Whether the move must wait for a new member that is up and still receiving data. The move could finish with a
    /// quorum that excludes this member, but it waits for two reasons: a leaving member is useful until its replacement
    /// is complete, and the copying should count towards the concurrency limits. The move does not wait for a member
    /// that has no disk space left, or whose heartbeats do not reach the controller.
    private func isStillCopying(_ membership: Membership, _ leader: MovePlanner.Leader, corrupt: Set<NodeID>) -> Bool {
        membership.newcomers.contains {
            condition[$0] == .up && leader.lagging.contains($0) && !corrupt.contains($0)
        }
    }

    /// Replaces the failed new members of a move. Previous members that are up are preferred as replacements, because
    /// they need not copy anything.
    private mutating func retarget(_ partition: Int, previous: [NodeID]) {
        let membership = partitions[partition]
        let lost = membership.members.filter(isLost)
        let kept = membership.members.filter { !isLost($0) }
        let back = previous.filter { isLive($0) && !draining.contains($0) && !kept.contains($0) }
        var sets = partitions.map(\.members)
        let candidates: [NodeID] = back + lost.dropFirst(back.count) + lost.prefix(back.count)
        sets[partition] = isolation.fill(
            kept, to: membership.members.count, from: candidates, like: [membership.members, previous])
        let target = Assignment.repaired(
            sets, nodes: placementNodes(settledOnly: false), replicas: input.policy.replicas, space: space
        ).sets[partition]
        guard Set(target) != Set(membership.members), let next = membership.moving(to: target),
            isSafe(next, for: partition)
        else { return }
        take(partition, next, next.isJoint ? .retarget : .revert)
    }

    // MARK: New moves

    /// The quorum sizes for the partition's next move; `nil` keeps the current ones.
    private func quorum(for partition: Int) -> Quorum? {
        shortage.keepsQuorum(of: partition, partitions[partition], policy: input.policy) ? nil : input.quorum
    }

    private func rebuild(of partition: Int) -> ReplicaRebuild {
        ReplicaRebuild(
            membership: partitions[partition], corrupt: input.quarantined[partition] ?? [],
            live: partitions[partition].everyone.filter(isLive))
    }

    mutating func evictQuarantined() {
        for partition in input.quarantined.keys.sorted() where !input.isHalted && partitions.indices ~= partition {
            guard !hasStep[partition], let next = rebuild(of: partition).evicting(), hasQuorum(next),
                isWithinLimits(partition, for: next)
            else { continue }
            take(partition, next, .evict)
        }
    }

    /// Transfers the leadership of nodes that are about to be stopped. This copies nothing, so no limit applies.
    mutating func transferLeaderships() {
        guard !input.yielding.isEmpty else { return }
        for partition in partitions.indices where !partitions[partition].isJoint && !hasStep[partition] {
            let members = partitions[partition].members
            let target = members.filter { !input.yielding.contains($0) } + members.filter(input.yielding.contains)
            guard let next = partitions[partition].moving(to: target), hasQuorum(next) else { continue }
            take(partition, next, .start(.rebalance))
        }
    }

    /// Starts repairs and drains, including the moves of partitions whose quorum sizes differ from the policy.
    /// Partitions with the fewest live members come first.
    /// - Returns: how many partitions must wait.
    mutating func repairAndDrain() -> Int {
        let (targets, shortage) = Assignment.repaired(
            partitions.map(\.members), nodes: placementNodes(settledOnly: false), replicas: input.policy.replicas,
            space: space)
        self.shortage = shortage
        func candidates(_ wanted: MovePlanner.Reason) -> [(live: Int, partition: Int)] {
            partitions.indices.compactMap { partition in
                let now = partitions[partition]
                let isResized = quorum(for: partition).map { $0 != now.quorum } ?? false
                guard !now.isJoint, !hasStep[partition], isResized || Set(targets[partition]) != Set(now.members)
                else { return nil }
                let needsRepair = now.members.contains(where: isLost) || targets[partition].count > now.members.count
                let reason: MovePlanner.Reason =
                    needsRepair ? .repair : now.members.contains(where: draining.contains) ? .drain : .rebalance
                return reason == wanted ? (now.members.count(where: isLive), partition) : nil
            }
        }
        var waiting = 0
        for reason in [MovePlanner.Reason.repair, .drain, .rebalance] {
            for (_, partition) in candidates(reason).sorted(by: <) {
                guard !input.isHalted,
                    let next = partitions[partition].moving(to: targets[partition], quorum: quorum(for: partition)),
                    isSafe(next, for: partition), isWithinLimits(partition, for: next)
                else {
                    waiting += 1
                    continue
                }
                take(partition, next, .start(reason))
            }
        }
        return waiting
    }

    /// Starts rebalancing moves, but only while the cluster is stable: all nodes are up, and every partition has a
    /// leader in its newest membership.
    /// - Returns: how many partitions must wait, which is 0 if the cluster is not stable. Returns `nil` if the maximum
    ///   number of moves is already in progress, so that the balance was not examined.
    mutating func rebalance() -> Int? {
        guard inFlight < limit else { return nil }
        guard steps.isEmpty, input.yielding.isEmpty, partitions.allSatisfy({ $0.everyone.allSatisfy { isLive($0) } }),
            partitions.indices.allSatisfy({ input.leaders[$0]?.epoch == partitions[$0].epoch })
        else { return 0 }
        var nodes = placementNodes(settledOnly: true)
        let sets = partitions.map(\.members)
        // Wait for any node that has only just come up, because it will soon change the target assignment.
        guard input.nodes.allSatisfy({ $0.isSettled || !$0.condition.isLive }),
            sets.allSatisfy({ set in set.allSatisfy { !draining.contains($0) } }), !isFirstMap(sets, nodes)
        else { return 0 }
        // Exclude the nodes that are short of space, because a target assignment that does not fit would never be
        // reached.
        let tight: Set<NodeID> = space.nodesLowOnSpace
        for index in nodes.indices where tight.contains(nodes[index].id) { nodes[index].accepts = false }
        let targets = Assignment.balanced(sets, nodes: nodes, replicas: input.policy.replicas)
        var started = inFlight
        var waiting = 0
        for partition in partitions.indices where targets[partition] != sets[partition] {
            let now = partitions[partition]
            guard !now.isJoint, started < limit,
                let next = now.moving(to: targets[partition], quorum: quorum(for: partition)),
                next.everyone.allSatisfy(isLive), isolation.allows(next.members, after: now),
                isWithinLimits(partition, for: next)
            else {
                waiting += 1
                continue
            }
            take(partition, next, .start(.rebalance))
            started += 1
        }
        return waiting
    }

    /// Whether `sets` is the initial assignment of a new cluster. That assignment is not rebalanced, although the
    /// nodes' replica counts may differ by more than one if the number of partitions is not a multiple of the number of
    /// nodes.
    private func isFirstMap(_ sets: [[NodeID]], _ nodes: [PlacementNode]) -> Bool {
        let taking = nodes.filter(\.accepts)
        // An initial assignment with zones or weights is already balanced, and is expensive to recompute.
        guard Roster(taking).isUniform else { return false }
        return sets == Assignment.initial(nodes: taking, partitions: sets.count, replicas: input.policy.replicas)
    }
}
