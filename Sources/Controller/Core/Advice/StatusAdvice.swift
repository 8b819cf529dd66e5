import KVDocuments
import KVPlacement
import KVProtocols

/// Selects the steps that `GET /health` recommends to the operator.
struct StatusAdvice {
    /// The maximum number of nodes for which steps are shown. Steps for further nodes appear as the shown nodes come
    /// back up.
    private static let maximumNodes = 8

    let view: ClusterView
    let loss: LossDocument?
    let reasons: [HealthFinding]
    let admission: Admission
    /// The nodes whose simultaneous failure has paused re-replication.
    let alarmedNodes: [String]
    let split: SplitClusterReport

    func steps() -> [AdviceDocument] {
        guard let map = view.clusterMap else { return stepsWithoutMap() }
        let running: [NodeID] = map.nodes.map(\.id).filter { view.detector.isLive($0) && view.heartbeats[$0] != nil }
        let advice = Advice(view: view, map: map, runningNodes: running)
        if !view.droppedNodes.isEmpty { return stepsForDroppedMembers(advice) }
        let down: [NodeRecord] = view.orderedNodes.filter { !view.detector.isLive($0.id) && !$0.isRemoving }
        let dropped: [NodeInfo] = Array((map.dropped ?? []).prefix(Self.maximumNodes))
        // Steps based on an outdated map would name the wrong nodes, so only recommend planning a recovery. The output
        // of `kv recover` then names the nodes that the recovery needs.
        if isControllerStateOutdated { return [Advice.planRecoveryStep(without: [])] }
        let isOutage: Bool = reasons.contains { [.noQuorum, .noController, .recoveryNeeded].contains($0.code) }
        var steps: [AdviceDocument] = split.awaitsChoice ? advice.chooseSideSteps(other: split.divergedNames) : []
        let failed: [String] = down.filter(runsWithFailedStorage).map(\.name)
        if isOutage, !failed.isEmpty { steps.append(Advice.saveSnapshotStep(failedNodes: failed)) }
        steps += down.prefix(Self.maximumNodes).flatMap { stepsToBringBack($0, advice) }
        // Only a controller can admit a new member. The step moves the node's data aside, so it awaits the choice.
        if hasController, !split.awaitsChoice { steps += dropped.map(advice.replaceStep) }
        if isOutage {
            // Recommend a recovery only if nodes are missing. Nodes that are running, but have failing disks or network
            // links, need those fixed instead.
            let lacksControllerReplicas: Bool = StandbyReport(view)?.hasEnoughRunningReplicas == false
            let needsRecovery: Bool = lacksControllerReplicas || !down.isEmpty || hasReplicaOnUnavailableNode(map)
            return steps + (needsRecovery ? [Advice.planRecoveryStep(without: down.map(\.name))] : [])
        }
        guard hasController else { return steps }
        if !alarmedNodes.isEmpty { steps.append(Advice.acknowledgeAlarmStep(alarmedNodes)) }
        if let loss { steps.append(Advice.restoreSnapshotStep(loss.partitions, lostAt: loss.at)) }
        let removable: [NodeRecord] = down.prefix(Self.maximumNodes).filter {
            Dispensability.objection(to: .drain, $0, view) == nil
        }
        let removableDropped: [String] = dropped.map(\.name).filter { !split.divergedNames.contains($0) }
        return steps + (removable.map(\.name) + removableDropped).map(Advice.removeStep)
    }

    private var hasController: Bool { view.settings.mode != .standby }

    /// Whether a recovery is needed for a reason other than nodes that were rejected for their outdated data
    /// directories. The controller's own state then cannot be trusted.
    private var isControllerStateOutdated: Bool {
        reasons.contains { $0.code == .recoveryNeeded } && admission.recoveryReasons(view).isEmpty
    }

    private func hasReplicaOnUnavailableNode(_ map: ClusterMap) -> Bool {
        map.partitions.contains { $0.everyone.contains { map.node($0) == nil || !view.detector.isLive($0) } }
    }

    private func runsWithFailedStorage(_ node: NodeRecord) -> Bool {
        guard let status = view.detector.status(of: node.id) else { return false }
        return status.isFailing && view.now - status.lastHeartbeatAt < view.settings.failAfterMilliseconds
    }

    private func stepsToBringBack(_ node: NodeRecord, _ advice: Advice) -> [AdviceDocument] {
        if admission.supersededNodes.contains(node.name), admission.rejections[node.name] != nil {
            return [advice.replaceStep(node.info)]
        }
        if runsWithFailedStorage(node) { return [Advice.repairStorageStep(node.name)] }
        // Recommend nothing for another node that counts as down although it sends heartbeats. Its problem is reported
        // separately, and a restart would not fix it.
        guard !admission.rejections.wasRejected(node.name, after: view.now - view.settings.failAfterMilliseconds),
            view.blockedEventLoopCondition(of: node.id) == nil
        else { return [] }
        let mayReplace: Bool = hasController && Invitations.obstacle(toReplacing: node, view) == nil
        return advice.restartSteps(node.info) + (mayReplace ? [advice.reinviteStep(node.info)] : [])
            + advice.renumberingSteps(node.info)
    }

    /// The steps for members that have learned that a recovery dropped them. The witnesses are the nodes that reported
    /// that recovery.
    private func stepsForDroppedMembers(_ advice: Advice) -> [AdviceDocument] {
        let ids: Set<NodeID> = Set(view.droppedNodes.compactMap { view.heartbeats[$0.id]?.leftBehind?.witness })
        let witnesses: [NodeInfo] = advice.map.nodes.filter { ids.contains($0.id) }
        let names: [String] = witnesses.map(\.name)
        let choice: [AdviceDocument] = names.isEmpty ? [] : [advice.keepDroppedSideStep(witnesses: names)]
        return choice + witnesses.map(advice.followWitnessStep) + [Advice.planRecoveryStep(without: names)]
    }

    private func stepsWithoutMap() -> [AdviceDocument] {
        if reasons.contains(where: { $0.code == .recoveryNeeded }) { return [Advice.planRecoveryStep(without: [])] }
        let awaited: [String] = view.settings.nodes.filter { view.state.node(named: $0) == nil }
        return Advice.stepsWithoutMap(view.settings, awaited: awaited, mayCreate: !view.settings.expectsCluster)
    }
}
