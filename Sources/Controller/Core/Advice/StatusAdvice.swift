import KVDocuments
import KVPlacement
import KVProtocols

/// Selects the steps that `GET /health` recommends to the operator.
struct StatusAdvice {
    /// The maximum number of nodes for which steps are shown. Steps for further nodes appear as the first nodes return.
    private static let maximumNodes = 8

    let view: ClusterView
    let wall: Int
    let reasons: [Reason]
    let admission: Admission
    /// The nodes whose simultaneous failure has paused re-replication.
    let alarmedNodes: [String]
    /// The nodes that have continued the cluster apart from this controller after a recovery. See
    /// `ForeignProcesses.divergedNames`.
    let diverged: [String]

    func steps() -> [AdviceDocument] {
        guard let map = view.clusterMap else { return withoutMap() }
        let running: [NodeID] = map.nodes.map(\.id).filter { view.detector.isLive($0) && view.reports[$0] != nil }
        let advice = Advice(view: view, map: map, running: running)
        if !view.leftBehind.isEmpty { return leftBehind(advice) }
        let down: [NodeRecord] = view.orderedMembers.filter { !view.detector.isLive($0.id) && !$0.isRemoving }
        let dropped: [NodeInfo] = Array((map.dropped ?? []).prefix(Self.maximumNodes))
        // Steps based on an outdated map would name the wrong nodes, so only a recovery plan is recommended. That plan
        // names the nodes that it needs.
        if isStateOutdated { return [Advice.plan(without: [])] }
        var steps: [AdviceDocument] = down.prefix(Self.maximumNodes).flatMap { bringBack($0, advice) }
        // Only a controller can admit a new member.
        if hasController { steps += dropped.map(advice.replace) }
        if !diverged.isEmpty { steps.append(advice.choose(over: diverged)) }
        if reasons.contains(where: { [.noQuorum, .noController, .recoveryNeeded].contains($0.code) }) {
            // Nodes that are running, but have failing disks or network links, need a repair and not a recovery.
            let lacksController: Bool = StandbyReport(view)?.needsRepair == false
            let needsRecovery: Bool = lacksController || !down.isEmpty || hasLostMember(map)
            return steps + (needsRecovery ? [Advice.plan(without: down.map(\.name))] : [])
        }
        guard hasController else { return steps }
        if !alarmedNodes.isEmpty { steps.append(Advice.acknowledge(alarmedNodes)) }
        let lost: [Int] = RestoreReport.unrestored(view.state.lost, wall: wall)
        if !lost.isEmpty { steps.append(Advice.restore(lost)) }
        let removable: [NodeRecord] = down.prefix(Self.maximumNodes).filter {
            Dispensability.objection(to: .drain, $0, view) == nil
        }
        let silent: [String] = dropped.map(\.name).filter { !diverged.contains($0) }
        return steps + (removable.map(\.name) + silent).map(Advice.remove)
    }

    private var hasController: Bool { view.settings.mode != .standIn }

    private var isStateOutdated: Bool {
        reasons.contains { $0.code == .recoveryNeeded } && admission.recoveryReasons(view).isEmpty
    }

    private func hasLostMember(_ map: ClusterMap) -> Bool {
        map.partitions.contains { $0.everyone.contains { map.node($0) == nil || !view.detector.isLive($0) } }
    }

    private func bringBack(_ node: NodeRecord, _ advice: Advice) -> [AdviceDocument] {
        if admission.superseded.contains(node.name), admission.rejections[node.name] != nil {
            return [advice.replace(node.info)]
        }
        // A node that counts as down although it sends heartbeats has a problem that is reported separately, and that a
        // restart would not fix.
        guard !admission.rejections.wasRejected(node.name, after: view.now - view.settings.failAfterMilliseconds),
            view.detector.status(of: node.id)?.isFailing != true, view.blockage(of: node.id) == nil
        else { return [] }
        let mayReplace: Bool = hasController && Invitations.obstacle(toReplacing: node, view) == nil
        return advice.restart(node.info) + (mayReplace ? [advice.reinvite(node.info)] : [])
    }

    private func leftBehind(_ advice: Advice) -> [AdviceDocument] {
        let ids: Set<NodeID> = Set(view.leftBehind.compactMap { view.reports[$0.id]?.leftBehind?.witness })
        let witnesses: [NodeInfo] = advice.map.nodes.filter { ids.contains($0.id) }
        return witnesses.map(advice.follow) + [Advice.plan(without: witnesses.map(\.name))]
    }

    private func withoutMap() -> [AdviceDocument] {
        if reasons.contains(where: { $0.code == .recoveryNeeded }) { return [Advice.plan(without: [])] }
        let awaited: [String] = view.settings.nodes.filter { view.state.node(named: $0) == nil }
        return Advice.withoutMap(view.settings, awaited: awaited, mayCreate: !view.settings.expectsCluster)
    }
}
