import KVDocuments
import KVProtocols

/// The cluster map and the controller state that a recovery would install, derived from the nodes' responses.
struct RecoveryDraft {
    var response: RecoveryDocument
    var map: ClusterMap
    var records: [NodeRecord]
    /// The nodes that responded, but are no longer members.
    var departed: [Heartbeat]
    var former: [FormerNode]
    var policy: ReplicationPolicy?
    var highest: UInt64
    var highestNodeID: UInt32

    /// The size of the gap in node IDs, so that the IDs of members that return later cannot collide with IDs assigned
    /// after the recovery.
    private static let nodeIDGap: UInt32 = 100_000

    func check(_ request: RecoveryRequest) throws(ControllerError) {
        // Only a node that the operator has named with `--include` can report such large numbers.
        guard highest < CounterRange.limit - (1 << 50), highestNodeID < .max - (1 << 24) else {
            throw ControllerError(
                .conflict,
                "Cannot recover: a node reports an epoch, a ballot or a node ID near its limit. Name that node with "
                    + "--exclude.")
        }
        guard response.needed || !response.incomplete.isEmpty else {
            throw ControllerError(.conflict, "No recovery is needed: the controller's state matches all nodes.")
        }
        guard request.plan ?? response.plan == response.plan else {
            throw ControllerError(
                .conflict,
                "The current plan has another ID, so its losses or the nodes to stop may differ. Run kv recover.")
        }
        guard request.acceptsLoss || response.incomplete.isEmpty else {
            let advice = PlanAdvice(response, request)
            let off: String = response.nodesToStop.isEmpty ? "" : "stop \(response.processesToStop), and "
            throw ControllerError(
                .conflict,
                "Cannot recover without loss: \(advice.losses.joined(separator: "; ")). Transactions may be incomplete "
                    + "there. Bring back the missing nodes, or \(off)repeat the command with "
                    + advice.confirmation.joined(separator: " "))
        }
        guard request.acceptsLoss || response.nodesToStop.allSatisfy(request.stopped.contains) else {
            let risk: String = response.withoutQuorum == nil ? "run a controller" : "serve stale reads"
            throw ControllerError(
                .conflict,
                "No acknowledged write is missing, but \(response.processesToStop) could still \(risk) if only cut off. "
                    + "Stop or power off each one, then repeat the command with --stopped "
                    + response.nodesToStop.joined(separator: " "))
        }
    }

    /// Stores and publishes the recovered state. The cluster then resumes normal operation.
    func install(in store: StateStore, random: inout any RandomNumberGenerator) throws(ControllerError)
        -> RecoveryDocument
    {
        var next = ControllerState(cluster: map.cluster, name: map.name)
        next.settings = store.state.settings
        // Keep the records of removed nodes. Otherwise a removed node that is still configured could rejoin without an
        // invitation.
        let removed: [NodeRecord] = store.state.nodes.filter { old in
            old.isRemoved && store.state.cluster == map.cluster
                && !records.contains { $0.name == old.name || $0.id == old.id }
        }
        next.nodes = records + removed
        // All invitations are withdrawn, because an outdated state could revive invitations that were withdrawn
        // earlier.
        next.invitations = store.state.invitations?.filter { next.node(named: $0.name) == nil }.map(\.withdrawn)
        next.tokens = store.state.tokens
        next.former = former
        let wall: Int = store.clock.wall()
        let earlier: LostPartitions? = store.state.cluster == map.cluster ? store.state.lost : nil
        next.lost =
            response.lost.map {
                LostPartitions(numbers: Set($0 + RestoreReport.unrestored(earlier, wall: wall)).sorted(), wall: wall)
            } ?? earlier
        (next.policy, next.overriddenPolicy) = (policy, store.state.overriddenPolicy)
        next.nextNode = highestNodeID + Self.nodeIDGap + UInt32.random(in: 0...1_000_000, using: &random)
        for heartbeat in departed where next.node(named: heartbeat.name) == nil {
            // Assign a new ID, because the ID that the node claims could belong to a member.
            var record = NodeRecord(heartbeat, id: NodeID(next.nextNode))
            record.isRemoved = true
            next.nodes.append(record)
            next.nextNode += 1
        }
        try store.replace(next, map: map)
        let responders: Int = response.nodes.count { [.responded, .restoredFromCopy].contains($0.state) }
        let advice = PlanAdvice(response, RecoveryRequest())
        let restore: [String] = (advice.restore?.commands ?? []).map { "to restore the lost partitions: \($0.run)" }
        let effects: [String] =
            response.incomplete.isEmpty
            ? ["no acknowledged writes were lost"] : advice.losses + ["their transactions may be incomplete"] + restore
        store.events.log(
            .alarmCleared, .warning,
            (["The cluster was recovered from \(responders) \(responders == 1 ? "node" : "nodes")"] + effects)
                .joined(separator: "; "), code: .recoveryNeeded)
        var response = response
        response.done = true
        return response
    }
}
