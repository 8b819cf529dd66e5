import KVProtocols

/// The working state of one call of `MovePlanner.plan`.
struct PlannerPass {
    let input: MovePlanner.Input
    private(set) var steps: [MovePlanner.Step] = []
    private(set) var shortage = SpaceShortage()
    private var space: SpaceBudget
    private var partitions: [Membership]
    /// For each partition, whether this pass has already taken a step for it.
    private var hasStep: [Bool]
    private let conditions: [NodeID: FailureDetector.Condition]
    private let draining: Set<NodeID>
    private let isolation: ZoneIsolation

    private let maximumMoves: Int
    private let maximumMovesPerNode: Int
    private var movesInProgress = 0
    /// For each node, the number of moves in progress in which it receives a replica.
    private var receivingCounts: [NodeID: Int] = [:]
    /// For each node, the number of moves in progress in which it sends a replica.
    private var sendingCounts: [NodeID: Int] = [:]

    init(_ input: MovePlanner.Input, maximumMoves: Int, maximumMovesPerNode: Int) {
        self.input = input
        self.maximumMoves = maximumMoves
        self.maximumMovesPerNode = maximumMovesPerNode
        partitions = input.partitions
        space = input.space.afterMovesInProgress(in: input.partitions)
        hasStep = Array(repeating: false, count: input.partitions.count)
        conditions = Dictionary(input.nodes.map { ($0.id, $0.condition) }) { first, _ in first }
        draining = Set(input.nodes.filter(\.isDraining).map(\.id))
        isolation = ZoneIsolation(
            input.nodes.map { PlacementNode(id: $0.id, zone: $0.zone).withZoneIsolation($0.requiresDistinctZone) })
        for partition in partitions.indices { countMove(partition, by: 1) }
    }

    /// Adds the partition's move, if any, to the counts of moves in progress if `change` is 1, or subtracts it if
    /// `change` is -1.
    private mutating func countMove(_ partition: Int, by change: Int) {
        let membership = partitions[partition]
        guard membership.isJoint else { return }
        movesInProgress += change
        for node in membership.addedMembers { receivingCounts[node, default: 0] += change }
        if let leader = input.leaders[partition]?.node { sendingCounts[leader, default: 0] += change }
    }

    /// Whether the move to `next` may begin: the concurrency limits allow it, the new members have enough disk space,
    /// and the partition has an intact replica. A change without a joint membership copies nothing, and is always
    /// allowed.
    private func mayStartMove(_ partition: Int, for next: Membership) -> Bool {
        guard next.isJoint else { return true }
        // Without an intact replica the move could not finish, and would make the remaining keys unavailable.
        if input.quarantinedNodes[partition]?.isSuperset(of: partitions[partition].members) == true { return false }
        let newcomers = next.addedMembers
        guard newcomers.allSatisfy({ space.fits(partition, on: $0) }) else { return false }
        guard movesInProgress < maximumMoves,
            newcomers.allSatisfy({ receivingCounts[$0, default: 0] < maximumMovesPerNode })
        else { return false }
        guard !newcomers.isEmpty, let leader = input.leaders[partition]?.node else { return true }
        return sendingCounts[leader, default: 0] < maximumMovesPerNode
    }

    private func isLive(_ node: NodeID) -> Bool { conditions[node]?.isLive ?? false }
    /// Whether the node no longer exists, or has been down for so long that its replicas are rebuilt on other nodes.
    private func isLost(_ node: NodeID) -> Bool { conditions[node] ?? .lost == .lost }

    /// Whether every active member set has enough live nodes to elect a leader and commit writes.
    private func hasQuorum(_ membership: Membership) -> Bool {
        let live = membership.everyone.filter(isLive)
        return membership.canWork(with: live, policy: input.policy)
    }

    /// Whether `next` has a live quorum and respects zone isolation. Every step that chooses members requires both.
    private func isSafe(_ next: Membership, for partition: Int) -> Bool {
        hasQuorum(next) && isolation.allows(next.members, after: partitions[partition])
    }

    private mutating func addStep(_ partition: Int, _ membership: Membership, _ kind: MovePlanner.Step.Kind) {
        steps.append(MovePlanner.Step(partition: partition, membership: membership, kind: kind))
        space.charge(partition, to: membership.addedMembers.filter { !partitions[partition].contains($0) })
        countMove(partition, by: -1)
        partitions[partition] = membership
        countMove(partition, by: 1)
        hasStep[partition] = true
    }

    private func placementNodes(stableOnly: Bool) -> [PlacementNode] {
        input.nodes.map { node in
            PlacementNode(
                id: node.id, zone: node.zone, keepsReplicas: node.condition != .lost && !node.isDraining,
                acceptsReplicas: node.condition == .up && !node.isDraining && (node.isStable || !stableOnly),
                isLive: node.condition.isLive, weight: node.weight
            ).withZoneIsolation(node.requiresDistinctZone)
        }
    }

    // MARK: Moves in progress

    /// Finishes, reverts or redirects the partition's move in progress, if that is possible now.
    /// - Parameter isRepair: whether the move was started to replace missing replicas. Such a move is reverted if all
    ///   previous members are live again and none is draining.
    mutating func advanceMove(_ partition: Int, isRepair: Bool) {
        let membership = partitions[partition]
        guard let previous = membership.previous else { return }
        let rebuild = rebuild(of: partition)
        if !input.isHalted, let next = rebuild.membershipKeepingIntactReplica() {
            if isSafe(next, for: partition) { return addStep(partition, next, .evict) }
            // Zone isolation forbids keeping the intact replica that this move drops, because the member that replaces
            // it is in the same zone. Revert the move, so that the corrupt replica can be evicted from the previous
            // member set.
            if !isolation.allows(next.members, after: membership), let reverted = membership.moving(to: previous),
                !reverted.isJoint, hasQuorum(reverted)
            {
                return addStep(partition, reverted, .revert)
            }
        }
        if let fullNodes = input.outOfSpaceNodes[partition], let next = membership.withoutFullAddedMembers(fullNodes),
            hasQuorum(next)
        {
            return addStep(partition, next, next.isJoint ? .retarget : .revert)
        }
        if let leader = input.leaders[partition], leader.epoch == membership.epoch, leader.isSynced,
            !isStillCopying(membership, leader, corrupt: rebuild.corruptNodes), rebuild.mayFinish(under: leader)
        {
            let nextMembership = rebuild.membershipAfterMove(replicas: input.policy.replicas) {
                !isLost($0) && !draining.contains($0)
            }
            if isSafe(nextMembership, for: partition) { addStep(partition, nextMembership, .finish) }
            return
        }
        guard !input.isHalted else { return }
        let canKeepPreviousMembers = previous.allSatisfy { isLive($0) && !draining.contains($0) }
        let hasLostMember = membership.members.contains(where: isLost)
        // After a recovery, committed records may exist on only one replica until the move has finished.
        let canRevert = membership.previousQuorum != .recovery
        if canKeepPreviousMembers, canRevert, isRepair || hasLostMember, let reverted = membership.moving(to: previous)
        {
            addStep(partition, reverted, .revert)
        } else if hasLostMember {
            retarget(partition, previous: previous)
        }
    }

    /// Whether the move must wait for a new member that is up and still receiving data. The move could finish with a
    /// quorum that excludes this member, but it waits for two reasons: a leaving member is useful until its replacement
    /// is complete, and the copying should count towards the concurrency limits. The move does not wait for a member
    /// that has no disk space left, or whose heartbeats do not reach the controller: the planner's input does not list
    /// such a node as `up`.
    private func isStillCopying(_ membership: Membership, _ leader: MovePlanner.LeaderStatus, corrupt: Set<NodeID>)
        -> Bool
    {
        membership.addedMembers.contains {
            conditions[$0] == .up && leader.lagging.contains($0) && !corrupt.contains($0)
        }
    }

    /// Replaces the failed new members of a move. Previous members that are up are preferred as replacements, because
    /// they need not copy anything.
    private mutating func retarget(_ partition: Int, previous: [NodeID]) {
        let membership = partitions[partition]
        let lost = membership.members.filter(isLost)
        let kept = membership.members.filter { !isLost($0) }
        let reusableMembers = previous.filter { isLive($0) && !draining.contains($0) && !kept.contains($0) }
        var sets = partitions.map(\.members)
        let candidates: [NodeID] =
            reusableMembers + lost.dropFirst(reusableMembers.count) + lost.prefix(reusableMembers.count)
        sets[partition] = isolation.fill(
            kept, to: membership.members.count, from: candidates, existingSets: [membership.members, previous])
        let target = Assignment.repaired(
            sets, nodes: placementNodes(stableOnly: false), replicas: input.policy.replicas, space: space
        ).sets[partition]
        guard Set(target) != Set(membership.members), let next = membership.moving(to: target),
            isSafe(next, for: partition)
        else { return }
        addStep(partition, next, next.isJoint ? .retarget : .revert)
    }

    // MARK: New moves

    /// The quorum sizes for the partition's next move; `nil` keeps the current ones.
    private func quorum(for partition: Int) -> Quorum? {
        shortage.mustKeepQuorumSizes(of: partition, partitions[partition], policy: input.policy) ? nil : input.quorum
    }

    private func rebuild(of partition: Int) -> ReplicaRebuild {
        ReplicaRebuild(
            membership: partitions[partition], corruptNodes: input.quarantinedNodes[partition] ?? [],
            live: partitions[partition].everyone.filter(isLive))
    }

    /// Starts moves that drop corrupt replicas, so that they can be rebuilt.
    mutating func evictQuarantined() {
        for partition in input.quarantinedNodes.keys.sorted() where !input.isHalted && partitions.indices ~= partition {
            guard !hasStep[partition], let next = rebuild(of: partition).evictionMembership(), hasQuorum(next),
                mayStartMove(partition, for: next)
            else { continue }
            addStep(partition, next, .evict)
        }
    }

    /// Transfers the leadership of nodes that are about to be stopped. This copies nothing, so no limit applies.
    mutating func transferLeaderships() {
        guard !input.yieldingNodes.isEmpty else { return }
        for partition in partitions.indices where !partitions[partition].isJoint && !hasStep[partition] {
            let members = partitions[partition].members
            let target =
                members.filter { !input.yieldingNodes.contains($0) } + members.filter(input.yieldingNodes.contains)
            guard let next = partitions[partition].moving(to: target), hasQuorum(next) else { continue }
            addStep(partition, next, .start(.rebalance))
        }
    }

    /// Starts repairs and drains, including the moves of partitions whose quorum sizes differ from the policy.
    /// Partitions with the fewest live members come first.
    /// - Returns: how many partitions must wait.
    mutating func repairAndDrain() -> Int {
        let (targets, shortage) = Assignment.repaired(
            partitions.map(\.members), nodes: placementNodes(stableOnly: false), replicas: input.policy.replicas,
            space: space)
        self.shortage = shortage
        func candidates(_ requestedReason: MovePlanner.Reason) -> [(live: Int, partition: Int)] {
            partitions.indices.compactMap { partition in
                let current = partitions[partition]
                let changesQuorumSizes = quorum(for: partition).map { $0 != current.quorum } ?? false
                guard !current.isJoint, !hasStep[partition],
                    changesQuorumSizes || Set(targets[partition]) != Set(current.members)
                else { return nil }
                let needsRepair =
                    current.members.contains(where: isLost) || targets[partition].count > current.members.count
                let reason: MovePlanner.Reason =
                    needsRepair ? .repair : current.members.contains(where: draining.contains) ? .drain : .rebalance
                return reason == requestedReason ? (current.members.count(where: isLive), partition) : nil
            }
        }
        var waiting = 0
        for reason in [MovePlanner.Reason.repair, .drain, .rebalance] {
            for (_, partition) in candidates(reason).sorted(by: <) {
                guard !input.isHalted,
                    let next = partitions[partition].moving(to: targets[partition], quorum: quorum(for: partition)),
                    isSafe(next, for: partition), mayStartMove(partition, for: next)
                else {
                    waiting += 1
                    continue
                }
                addStep(partition, next, .start(reason))
            }
        }
        return waiting
    }

    /// Starts rebalancing moves, but only while the cluster is stable: all members are live, and every partition has a
    /// leader that reports the partition's current epoch.
    /// - Returns: how many partitions must wait, which is 0 if the cluster is not stable. Returns `nil` if the maximum
    ///   number of moves is already in progress, so that the balance was not examined.
    mutating func rebalance() -> Int? {
        guard movesInProgress < maximumMoves else { return nil }
        guard steps.isEmpty, input.yieldingNodes.isEmpty,
            partitions.allSatisfy({ $0.everyone.allSatisfy { isLive($0) } }),
            partitions.indices.allSatisfy({ input.leaders[$0]?.epoch == partitions[$0].epoch })
        else { return 0 }
        var nodes = placementNodes(stableOnly: true)
        let sets = partitions.map(\.members)
        // Wait for any node that has only just come up, because it will soon change the target assignment.
        guard input.nodes.allSatisfy({ $0.isStable || !$0.condition.isLive }),
            sets.allSatisfy({ set in set.allSatisfy { !draining.contains($0) } }), !isInitialAssignment(sets, nodes)
        else { return 0 }
        // Exclude the nodes that are short of space, because a target assignment that does not fit would never be
        // reached.
        let lowOnSpace: Set<NodeID> = space.nodesLowOnSpace
        for index in nodes.indices where lowOnSpace.contains(nodes[index].id) { nodes[index].acceptsReplicas = false }
        let targets = Assignment.balanced(sets, nodes: nodes, replicas: input.policy.replicas)
        var moveCount = movesInProgress
        var waiting = 0
        for partition in partitions.indices where targets[partition] != sets[partition] {
            let current = partitions[partition]
            guard !current.isJoint, moveCount < maximumMoves,
                let next = current.moving(to: targets[partition], quorum: quorum(for: partition)),
                next.everyone.allSatisfy(isLive), isolation.allows(next.members, after: current),
                mayStartMove(partition, for: next)
            else {
                waiting += 1
                continue
            }
            addStep(partition, next, .start(.rebalance))
            moveCount += 1
        }
        return waiting
    }

    /// Whether `sets` is the initial assignment of a new cluster. That assignment is not rebalanced, although the
    /// nodes' replica counts may differ by more than one if the number of partitions is not a multiple of the number of
    /// nodes.
    private func isInitialAssignment(_ sets: [[NodeID]], _ nodes: [PlacementNode]) -> Bool {
        let receivers = nodes.filter(\.acceptsReplicas)
        // An initial assignment with zones or weights is already balanced, and is expensive to recompute.
        guard IndexedNodes(receivers).isUniform else { return false }
        return sets == Assignment.initial(nodes: receivers, partitions: sets.count, replicas: input.policy.replicas)
    }
}
