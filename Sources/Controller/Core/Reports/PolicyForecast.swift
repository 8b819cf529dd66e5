package import KVDocuments
import KVPlacement
package import KVProtocols

/// Predicts which failures a policy would survive on given nodes, once all of them are up and all moves have finished.
package enum PolicyForecast {
    /// The redundancy of a cluster that is created with these nodes.
    /// - Parameter nodes: each node's zone and weight, in the order of the configuration.
    package static func redundancy(
        of policy: ReplicationPolicy, nodes: [(zone: String, weight: Int?)], partitions: Int, isolatesZones: Bool
    ) -> RedundancyDocument? {
        let placed: [PlacementNode] = nodes.enumerated().map { index, node in
            PlacementNode(
                id: NodeID(UInt32(index + 1)), zone: node.zone, weight: node.weight ?? PlacementNode.defaultWeight
            ).withZoneIsolation(isolatesZones)
        }
        let sets: [[NodeID]] = Assignment.initial(nodes: placed, partitions: partitions, replicas: policy.replicas)
        return redundancy(
            of: policy, memberships: sets.map { Membership(initial: $0, quorum: policy.quorum) }, nodes: placed)
    }

    /// Predicts the effect of a policy change in a running cluster. Sizes are estimates: the size of the nodes' files
    /// divided by their number of replicas. O(partitions × nodes).
    static func plan(for policy: ReplicationPolicy, _ view: ClusterView, space: SpaceBudget) throws(ControllerError)
        -> PolicyPlanDocument
    {
        let map: ClusterMap = try view.currentMap()
        let nodes: [PlacementNode] = view.orderedNodes.map {
            PlacementNode(
                id: $0.id, zone: $0.zone, keepsReplicas: !$0.isDraining, acceptsReplicas: !$0.isDraining,
                weight: $0.weight ?? PlacementNode.defaultWeight
            ).withZoneIsolation(view.isolatesZones)
        }
        let (sets, shortage): ([[NodeID]], SpaceShortage) = Assignment.repaired(
            map.partitions.map(\.members), nodes: nodes, replicas: policy.replicas,
            space: space.afterMovesInProgress(in: map.partitions))
        let planned: [Membership] = map.partitions.enumerated().map { index, old in
            let keepsQuorumSizes: Bool = shortage.mustKeepQuorumSizes(of: index, old, policy: policy)
            return Membership(initial: sets[index], quorum: keepsQuorumSizes ? old.quorum : policy.quorum)
        }
        guard let redundancy = redundancy(of: policy, memberships: planned, nodes: nodes) else {
            throw ControllerError(.notReady, "The cluster has no partitions yet.")
        }
        var plan = PolicyPlanDocument(redundancy: redundancy)
        plan.waitingForSpace = ShortageDocument(shortage, view)
        for (old, new) in zip(map.partitions, sets) {
            let added: Int = new.count { !old.members.contains($0) }
            let removed: Int = old.members.count { !new.contains($0) }
            if added + removed > 0 || old.quorum != policy.quorum { plan.partitions += 1 }
            (plan.added, plan.removed) = (plan.added + added, plan.removed + removed)
        }
        let totalBytes: UInt64 = view.heartbeats.values.reduce(0) { $0 + $1.bytesOnDisk }
        let replicas: Int = view.heartbeats.keys.reduce(0) { $0 + view.replicaCount($1) }
        plan.bytes = totalBytes / UInt64(max(1, replicas)) * UInt64(plan.added)
        return plan
    }

    private static func redundancy(of policy: ReplicationPolicy, memberships: [Membership], nodes: [PlacementNode])
        -> RedundancyDocument?
    {
        let health = ClusterHealth(
            partitions: memberships, policy: policy,
            nodes: Dictionary(nodes.map { ($0.id, ClusterHealth.Node(zone: $0.zone)) }) { first, _ in first })
        return RedundancyDocument(
            weakestOf: memberships.indices.map {
                RedundancyDocument(copies: health.partition($0).completeReplicaCount, health.tolerance($0))
            })
    }
}
