import KVDocuments
import KVPlacement
import KVProtocols

/// Derives a `RecoveryDraft` from the nodes' responses to a recovery round.
struct RecoveryDrafter {
    let view: ClusterView
    /// Whether the health report already calls for a recovery.
    let isRecoveryNeeded: Bool

    func draft(
        _ round: RecoveryRound, _ vetting: Vetting, random: inout any RandomNumberGenerator
    ) throws(ControllerError) -> RecoveryDraft {
        let (cluster, epoch, request) = (round.cluster, round.fenceEpoch, round.request)
        let responses = vetting.trustedResponses.values.sorted { $0.heartbeat.node < $1.heartbeat.node }
        var maps = responses.compactMap(\.holdings.map) + (vetting.map.map { [$0] } ?? [])
        if let controllerMap = view.clusterMap, view.state.cluster == cluster { maps.append(controllerMap) }
        let newest = try newestMap(of: maps)
        let restoredFromCopy = Set(
            responses.filter { response in
                response.isRolledBack || request.restored.contains(response.heartbeat.name)
                    || maps.contains { Self.showsOutdatedDirectory($0, of: response.heartbeat) }
            }.map(\.heartbeat.node))
        let plan = RecoveryPlan(
            epoch: epoch, maps: maps,
            reporters: responses.map {
                reportingNode($0, in: newest, isRestored: restoredFromCopy.contains($0.heartbeat.node))
            }
        )
        let silentNodes = newest.nodes.filter { node in !responses.contains { $0.heartbeat.node == node.id } }
        // Nodes that did not respond remain members only if no partition is incomplete and the plan does not drop them.
        // Otherwise they must rejoin as new members.
        let keptNodes =
            plan.incompletePartitions.isEmpty ? silentNodes.filter { !plan.droppedNodes.contains($0.id) } : []
        let nodesWithReplicas = Set(plan.partitions.flatMap(\.everyone))
        let records =
            responses.map { response in
                let node = response.heartbeat.node
                var record = self.record(
                    of: response, in: newest, cluster: cluster, isRestored: restoredFromCopy.contains(node), epoch,
                    random: &random)
                record.isRemoved = newest.node(node) == nil && !nodesWithReplicas.contains(node)
                return record
            } + keptNodes.map { NodeRecord($0) }
        let possibleControllers =
            Self.rulesOutOtherController(responses, fence: epoch, newest, restored: restoredFromCopy)
            ? [] : silentNodes.map(\.id)
        let nodesToStop = Set(plan.droppedNodes + possibleControllers).sorted()
        var map = newest
        map.epoch = epoch
        map.level = max(maps.map(\.level).max() ?? 0, ClusterLevel.oldestRunning)
        // Replicas can still hold memberships without quorum sizes, whose meaning must survive a policy change.
        if newest.level < ClusterLevel.oldestRunning { map.formerPolicy = newest.unsizedPolicy }
        map.partitions = plan.partitions
        map.nodes = records.filter { !$0.isRemoved }.map(\.info).sorted { $0.id < $1.id }
        let formerNodes: [NodeInfo] = silentNodes.filter { !keptNodes.contains($0) }
        map.dropped = Self.droppedNodeList(formerNodes.filter { !request.excluded.contains($0.name) }, from: map)
        let nodeIDs =
            maps.flatMap { $0.nodes.map(\.id) + $0.partitions.flatMap(\.everyone) } + responses.map(\.heartbeat.node)
        let hasNewerIncludedMap: Bool = request.included.contains {
            vetting.trustedResponses[$0]?.heartbeat.mapEpoch ?? 0 > controllerEpoch
        }
        var draft = RecoveryDraft(
            document: RecoveryDocument(
                cluster: map.name, done: false,
                needed: isRecoveryNeeded || hasNewerIncludedMap || !restoredFromCopy.isEmpty
                    || !plan.partitionsWithoutQuorum.isEmpty,
                level: map.level,
                nodes: Self.nodeRows(
                    responses, restored: restoredFromCopy, silentNodes: silentNodes, vetting.outsiders),
                partitions: map.partitions.count,
                incomplete: Set(plan.incompletePartitions + vetting.undecidedOutsiders.flatMap(\.claimedPartitions))
                    .sorted(),
                nodesToStop: nodesToStop.map { name(of: $0, in: maps) }),
            map: map, nodeRecords: records, departedNodes: vetting.outsiders.filter(\.hasLeft).map(\.heartbeat),
            formerNodes: formerNodes.map { FormerNode(id: $0.id, name: $0.name) },
            policy: (cluster == view.state.cluster ? view.state.policy : nil) ?? inferredPolicy(in: newest),
            highestCounter: responses.map(\.holdings.highest).reduce(maps.map(\.epoch).max() ?? 0, max),
            highestNodeID: nodeIDs.map(\.rawValue).reduce(view.state.nextNode, max))
        Self.addPlanDetails(plan, of: responses, newest, in: &draft.document)
        return draft
    }

    private func reportingNode(_ response: RecoveryRound.Response, in map: ClusterMap, isRestored: Bool)
        -> RecoveryPlan.ReportingNode
    {
        let heartbeat: Heartbeat = response.heartbeat
        let node = PlacementNode(
            id: heartbeat.node, zone: heartbeat.zone,
            // A node that has left the cluster only supplies its remaining data.
            acceptsReplicas: map.node(heartbeat.node)?.isDraining == false,
            weight: heartbeat.weight ?? PlacementNode.defaultWeight
        ).withZoneIsolation(view.isolatesZones)
        var reportingNode = RecoveryPlan.ReportingNode(node: node, isRestored: isRestored, holdings: response.holdings)
        reportingNode.wasDroppedByRecovery = Self.wasDroppedByRecovery(heartbeat, map)
        return reportingNode
    }

    /// Whether the node reports that an earlier recovery has dropped it, and the report is credible. It is credible if
    /// the map lists both the node and the node's witness, if any (the member that told it about the recovery). A node
    /// that the map does not list has outdated information.
    private static func wasDroppedByRecovery(_ heartbeat: Heartbeat, _ map: ClusterMap) -> Bool {
        guard let evidence = heartbeat.leftBehind, map.node(heartbeat.node) != nil else { return false }
        return evidence.witness.map { map.node($0) != nil } ?? true
    }

    private static func droppedNodeList(_ nodes: [NodeInfo], from map: ClusterMap) -> [NodeInfo]? {
        let earlier: [NodeInfo] = (map.dropped ?? []).filter { old in !nodes.contains { $0.name == old.name } }
        let all: [NodeInfo] = (earlier + nodes).filter { map.node(named: $0.name) == nil }
        return all.isEmpty ? nil : all.suffix(ClusterMap.maximumDropped)
    }

    private static func addPlanDetails(
        _ plan: RecoveryPlan, of responses: [RecoveryRound.Response], _ map: ClusterMap,
        in document: inout RecoveryDocument
    ) {
        let leftBehind: [String] = responses.map(\.heartbeat).filter { wasDroppedByRecovery($0, map) }.map(\.name)
            .sorted()
        document.leftBehind = leftBehind.isEmpty ? nil : leftBehind
        document.withoutQuorum = plan.partitionsWithoutQuorum.isEmpty ? nil : plan.partitionsWithoutQuorum
        document.lost = plan.lostPartitions.isEmpty ? nil : plan.lostPartitions
        let checksum: UInt32 = CRC32C.checksum(
            Array("\(document.incomplete) \(plan.lostPartitions) \(document.nodesToStop)".utf8))
        document.plan = String(checksum, radix: 16)
        guard document.incomplete.count < document.partitions else { return }
        let silentNodes: [String] = document.nodes.filter { $0.state == .silent }.map(\.name)
        document.assumption =
            "this assumes that the nodes that responded were not restored from copies unnoticed"
            + (silentNodes.isEmpty
                ? "" : ", and that no earlier recovery on \(Advice.commaSeparated(silentNodes)) has dropped them")
    }

    private func name(of node: NodeID, in maps: [ClusterMap]) -> String {
        maps.lazy.compactMap { $0.node(node)?.name }.first ?? view.name(of: node)
    }

    private var controllerEpoch: UInt64 { view.clusterMap?.epoch ?? 0 }

    private static func nodeRows(
        _ responses: [RecoveryRound.Response], restored: Set<NodeID>, silentNodes: [NodeInfo],
        _ outsiders: [Vetting.Outsider]
    ) -> [RecoveryDocument.Node] {
        func row(_ heartbeat: Heartbeat, _ state: RecoveryDocument.Node.State) -> RecoveryDocument.Node {
            RecoveryDocument.Node(
                name: heartbeat.name, state: state, mapEpoch: heartbeat.mapEpoch, keys: heartbeat.keys)
        }
        let absent: [NodeInfo] = silentNodes.filter { node in !outsiders.contains { $0.heartbeat.name == node.name } }
        return responses.map {
            row($0.heartbeat, restored.contains($0.heartbeat.node) ? .restoredFromCopy : .responded)
        }
            + absent.map { RecoveryDocument.Node(name: $0.name, state: .silent) }
            + outsiders.map { row($0.heartbeat, $0.needsDecision ? .unverified : .excluded) }
    }

    private func newestMap(of maps: [ClusterMap]) throws(ControllerError) -> ClusterMap {
        guard let newest = maps.max(by: { $0.epoch < $1.epoch }) else {
            throw ControllerError(
                .notReady,
                "Cannot recover: none of the nodes that responded has a cluster map. Start the nodes that still "
                    + "have their data.")
        }
        guard (newest.system == nil) == (view.settings.mode == .separate) else {
            let destination = newest.system == nil ? "its separate controller" : "the control address of a node"
            throw ControllerError(
                .conflict, "Cannot recover this cluster from here. Send the request to \(destination).")
        }
        return newest
    }

    /// Whether the responses prove that no embedded controller can still run on the nodes that did not respond.
    private static func rulesOutOtherController(
        _ responses: [RecoveryRound.Response], fence: UInt64, _ map: ClusterMap, restored: Set<NodeID>
    ) -> Bool {
        // The map is that of a separate controller. Before it failed, that controller may have handed over to an
        // embedded controller, and the map that says so may have reached only nodes that did not respond. Rule this out
        // only if some node has no control address, and thus cannot run an embedded controller.
        guard let system = map.system else { return map.nodes.contains { $0.controlAddress == nil } }
        // An interrupted recovery may have created a system partition on other nodes.
        if fence == 0, responses.contains(where: { $0.holdings.fence > map.epoch }) { return false }
        let intact = responses.map(\.heartbeat.node).filter { !restored.contains($0) }
        let reported = responses.flatMap(\.holdings.partitions).filter { $0.partition == .system }.map(\.membership)
        return ([system] + reported.filter { $0.epoch > system.epoch }).allSatisfy {
            $0.canWork(with: intact, policy: .standard)
        }
    }

    /// Infers the policy that an operator set with `kv policy`, in case the controller's own record of it is lost. If
    /// the map's policy differs from that of the configuration file, it must have been set with that command. This
    /// inference does not hold below cluster level 6, where the map has the policy with which the cluster was
    /// created.
    private func inferredPolicy(in map: ClusterMap) -> ReplicationPolicy? {
        map.level > ClusterLevel.oldestStored && map.policy != view.settings.policy ? map.policy : nil
    }

    /// Whether the map shows that the node's data directory is outdated: the map has a different incarnation or a
    /// higher boot counter than the heartbeat.
    private static func showsOutdatedDirectory(_ map: ClusterMap, of heartbeat: Heartbeat) -> Bool {
        guard let record = map.node(heartbeat.node) else { return false }
        return record.incarnation != heartbeat.incarnation || record.boot > heartbeat.boot
    }

    private func record(
        of response: RecoveryRound.Response, in map: ClusterMap, cluster: UInt64, isRestored: Bool, _ epoch: UInt64,
        random: inout any RandomNumberGenerator
    ) -> NodeRecord {
        let heartbeat = response.heartbeat
        var record = NodeRecord(heartbeat, id: heartbeat.node)
        let storedRecord = cluster == view.state.cluster ? view.state.node(named: heartbeat.name) : nil
        if let storedRecord, storedRecord.id == heartbeat.node {
            (record.retired, record.isRemoving) = (storedRecord.retired, storedRecord.isRemoving)
            record.isRemovalDeferred = storedRecord.isRemovalDeferred
        }
        record.isDraining = map.node(heartbeat.node)?.isDraining ?? false
        record.certifiedSince = map.node(heartbeat.node)?.certifiedSince
        if isRestored {
            record.renewal = NodeRecord.Renewal(incarnation: heartbeat.incarnation, fence: epoch)
            record.incarnation = UInt64.random(in: 1...UInt64.max, using: &random)
        }
        return record
    }
}
