public import KVProtocols

/// Predicts where a node's replicas would move if the node were drained now and nothing else happened. The forecast
/// runs the real `MovePlanner`, and assumes that every move finishes immediately.
public struct DrainForecast {
    /// How many replicas each node would get.
    public private(set) var receivedReplicaCounts: [NodeID: Int] = [:]
    /// How many replicas would leave the node.
    public private(set) var movedReplicaCount = 0
    /// The partitions whose replica would stay on the node, and the other nodes that lack the space to take it.
    package private(set) var shortage = SpaceShortage()

    /// Computes the forecast in rounds of planning, usually two or three. Each round is O(partitions × nodes).
    public init(draining node: NodeID, _ input: MovePlanner.Input) {
        var input = input
        input.isHalted = false
        input.space = input.space.afterMovesInProgress(in: input.partitions)
        for index in input.nodes.indices where input.nodes[index].id == node { input.nodes[index].isDraining = true }
        for index in input.partitions.indices where input.partitions[index].isJoint {
            input.partitions[index] = input.partitions[index].finishingMove()
        }
        let before = input.partitions
        var planner = MovePlanner(maximumMoves: .max, maximumMovesPerNode: .max)
        for _ in 0..<8 {
            // Assume a synced leader for every membership, so that no step waits for data to be copied.
            input.leaders = input.partitions.map { MovePlanner.LeaderStatus(epoch: $0.epoch, isSynced: true) }
            let steps = planner.plan(input)
            guard !steps.isEmpty, input.partitions.contains(where: { $0.contains(node) }) else { break }
            for step in steps {
                input.space.charge(step.partition, to: step.membership.addedMembers)
                input.partitions[step.partition] =
                    step.membership.isJoint ? step.membership.finishingMove() : step.membership
            }
        }
        shortage.partitions = planner.shortage.partitions.filter { input.partitions[$0].contains(node) }
        if !shortage.partitions.isEmpty { shortage.nodes = planner.shortage.nodes }
        for (old, new) in zip(before, input.partitions) where old.contains(node) && !new.contains(node) {
            movedReplicaCount += 1
            for newcomer in new.members where !old.contains(newcomer) {
                receivedReplicaCounts[newcomer, default: 0] += 1
            }
        }
    }
}
