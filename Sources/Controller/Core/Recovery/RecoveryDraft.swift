import KVDocuments
import KVProtocols

/// The cluster map and the controller state that a recovery would install, derived from the nodes' responses.
struct RecoveryDraft {
    var document: RecoveryDocument
    var map: ClusterMap
    var nodeRecords: [NodeRecord]
    /// The heartbeats of the nodes that are still running, but have left the cluster. `install` records them as
    /// removed.
    var departedNodes: [Heartbeat]
    /// The nodes that did not respond, and that the recovery drops from the map.
    var formerNodes: [FormerNode]
    /// The policy that an operator set with `kv policy`; `nil` if the configuration file's policy applies.
    var policy: ReplicationPolicy?
    /// The highest epoch or ballot counter that a trusted node has reported or that a map contains.
    var highestCounter: UInt64
    var highestNodeID: UInt32

    /// How many node IDs a recovery skips at least, so that the IDs of members that return later cannot collide with
    /// IDs assigned after the recovery.
    private static let nodeIDGap: UInt32 = 100_000

    /// Checks that the recovery is needed and possible, and that the operator has accepted its losses and risks.
    func check(_ request: RecoveryRequest) throws(ControllerError) {
        // Only a node that the operator has named with `--include` can report such large numbers.
        guard highestCounter < CounterRange.limit - (1 << 50), highestNodeID < .max - (1 << 24) else {
            throw ControllerError(
                .conflict,
                "Cannot recover: a node reports an epoch, a ballot or a node ID near its limit. Name that node with "
                    + "--exclude.")
        }
        guard document.needed || !document.incomplete.isEmpty else {
            throw ControllerError(.conflict, "No recovery is needed: the controller's state matches all nodes.")
        }
        guard request.plan ?? document.plan == document.plan else {
            throw ControllerError(
                .conflict,
                "The current plan has another ID, so its losses or the nodes to stop may differ. Run kv recover.")
        }
        guard request.acceptsLoss || document.incomplete.isEmpty else {
            let advice = PlanAdvice(document, request)
            let stopInstruction: String = document.nodesToStop.isEmpty ? "" : "stop \(document.processesToStop), and "
            throw ControllerError(
                .conflict,
                "Cannot recover without loss: \(advice.lossDescriptions.joined(separator: "; ")). Transactions may be incomplete "
                    + "there. Bring back the missing nodes, or \(stopInstruction)repeat the command with "
                    + advice.confirmationOptions.joined(separator: " "))
        }
        guard request.acceptsLoss || document.nodesToStop.allSatisfy(request.stopped.contains) else {
            let risk: String = document.withoutQuorum == nil ? "run a controller" : "serve stale reads"
            throw ControllerError(
                .conflict,
                "No acknowledged write is missing, but \(document.processesToStop) could still \(risk) if only cut off. "
                    + "Stop or power off each one, then repeat the command with --stopped "
                    + document.nodesToStop.joined(separator: " "))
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
                && !nodeRecords.contains { $0.name == old.name || $0.id == old.id }
        }
        next.nodes = nodeRecords + removed
        // Withdraw all invitations, because the stored state may be outdated, and list an invitation as valid although
        // it was withdrawn.
        next.invitations = store.state.invitations?.filter { next.node(named: $0.name) == nil }.map(\.withdrawn)
        next.tokens = store.state.tokens
        next.former = formerNodes
        let wall: Int = store.clock.wall()
        let earlierLoss: LostPartitions? = store.state.cluster == map.cluster ? store.state.lost : nil
        next.lost =
            document.lost.map {
                LostPartitions(
                    numbers: Set($0 + RestoreReport.unrestoredPartitions(earlierLoss, wall: wall)).sorted(), wall: wall)
            } ?? earlierLoss
        (next.policy, next.overriddenPolicy) = (policy, store.state.overriddenPolicy)
        next.nextNode = highestNodeID + Self.nodeIDGap + UInt32.random(in: 0...1_000_000, using: &random)
        for heartbeat in departedNodes where next.node(named: heartbeat.name) == nil {
            // Assign a new ID, because the ID that the node claims could belong to a member.
            var record = NodeRecord(heartbeat, id: NodeID(next.nextNode))
            record.isRemoved = true
            next.nodes.append(record)
            next.nextNode += 1
        }
        try store.installRecovery(next, map: map)
        let responders: Int = document.nodes.count { [.responded, .restoredFromCopy].contains($0.state) }
        let advice = PlanAdvice(document, RecoveryRequest())
        let restore: [String] = (advice.restoreStep?.commands ?? []).map { "to restore the lost partitions: \($0.run)" }
        let effects: [String] =
            document.incomplete.isEmpty
            ? ["no acknowledged writes were lost"]
            : advice.lossDescriptions + ["their transactions may be incomplete"] + restore
        store.events.log(
            .alarmCleared, .warning,
            (["The cluster was recovered from \(responders) \(responders == 1 ? "node" : "nodes")"] + effects)
                .joined(separator: "; "), code: .recoveryNeeded)
        var document = document
        document.done = true
        return document
    }
}
