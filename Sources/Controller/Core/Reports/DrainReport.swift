import KVDocuments
import KVPlacement
import KVProtocols

/// Builds the response to a dry run of a drain.
struct DrainReport {
    let view: ClusterView
    let traffic: ClusterTraffic

    /// Predicts which replicas a drain of the node would move to which nodes, if nothing else happened. Changes
    /// nothing. Sizes are estimates: the size of the node's files divided by its number of replicas.
    ///
    /// O(partitions × nodes).
    /// - Throws: `ControllerError`: `.unknownNode`, or `.notReady` before the first map.
    func drainPlan(_ name: String, input: MovePlanner.Input?) throws(ControllerError) -> DrainPlanDocument {
        let node = try view.member(name)
        guard let input else {
            throw ControllerError(.notReady, "There is no cluster map yet.")
        }
        let forecast = DrainForecast(draining: node.id, input)
        let bytesPerReplica = (view.heartbeats[node.id]?.bytesOnDisk ?? 0) / UInt64(max(1, view.replicaCount(node.id)))
        let nodes = forecast.receivedReplicaCounts.map { receiver, partitions in
            DrainPlanDocument.Node(
                node: view.name(of: receiver), partitions: partitions, bytes: UInt64(partitions) * bytesPerReplica,
                free: traffic.freeBytes(of: receiver))
        }.sorted { $0.node < $1.node }
        let shortage = ShortageDocument(forecast.shortage, view)
        var plan = DrainPlanDocument(
            partitions: forecast.movedReplicaCount, bytes: UInt64(forecast.movedReplicaCount) * bytesPerReplica,
            nodes: nodes,
            short: (shortage?.nodes ?? []).sorted(),
            reason: node.isDraining ? nil : Dispensability.objection(to: .drain, node, view))
        plan.waitingForSpace = shortage
        return plan
    }
}
