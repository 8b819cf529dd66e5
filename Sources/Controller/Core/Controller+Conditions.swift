import KVDocuments
import KVPlacement
import KVProtocols

/// Gray failures: nodes that send heartbeats but cannot do all of their work.
extension Controller {
    /// The limit of conditions taken from one heartbeat.
    private static let maximumConditions = 16
    private static let isolation = NodeCondition(.isolated, "isolated from all its peers: check its network")

    /// The node's current conditions. A node that has stopped sending heartbeats has none.
    func conditions(of node: NodeID) -> [NodeCondition] {
        if let blockage = blockage(of: node) { return [blockage] }
        guard detector.isLive(node) else { return [] }
        return (reports[node]?.conditions ?? []).prefix(Self.maximumConditions)
            + (isCutOff(node) ? [Self.isolation] : [])
    }

    /// The node's own reasons, followed by the conditions that only the controller knows.
    func healthReasons(of node: NodeID) -> [String] {
        let own = reports[node]?.health.reasons ?? []
        return own + conditions(of: node).map(\.message).filter { !own.contains($0) }
    }

    func conditionDocuments() -> [ConditionDocument]? {
        let documents = state.members.flatMap { node in
            conditions(of: node.id).map {
                ConditionDocument(
                    code: $0.code.rawValue, node: node.name, message: $0.message, durationMs: $0.milliseconds)
            }
        }
        return documents.isEmpty ? nil : documents
    }

    func isQuarantined(_ node: NodeID, in partition: Int) -> Bool {
        reports[node]?.corruption?.quarantined.contains(PartitionID(UInt16(partition))) == true
    }

    /// Whether the node is live but can contribute to no write quorum.
    func isUnresponsive(_ node: NodeID) -> Bool {
        conditions(of: node).contains { [.diskStalled, .eventLoopBlocked, .isolated].contains($0.code) }
    }

    func canVote(_ node: NodeID, in partition: Int) -> Bool {
        detector.isLive(node) && !isQuarantined(node, in: partition) && !isUnresponsive(node)
    }

    /// The nodes whose quarantined replica is to be rebuilt, by partition.
    func quarantinedReplicas(in map: ClusterMap) -> [Int: Set<NodeID>] {
        var replicas: [Int: Set<NodeID>] = [:]
        for (node, report) in reports {
            // A node that is about to discard its whole backend waits until no partition moves.
            let isDiscarding = report.conditions?.contains { $0.code == .backendCorrupt } == true
            for partition in report.corruption?.quarantined ?? [] where Int(partition.rawValue) < map.partitions.count {
                guard !isDiscarding || map.partitions[Int(partition.rawValue)].isJoint else { continue }
                replicas[Int(partition.rawValue), default: []].insert(node)
            }
        }
        return replicas
    }

    func noteQuarantines(_ heartbeat: Heartbeat, now: Int) {
        guard let total = heartbeat.corruption?.quarantines,
            let count = quarantineTallies[heartbeat.node, default: QuarantineTally()]
                .take(count: total, boot: heartbeat.boot, now: now)
        else { return }
        log(
            .alarmRaised, .error,
            "\(heartbeat.name) quarantined \(count) corrupt \(count == 1 ? "replica" : "replicas") (\(total) since it "
                + "started): check its disk", node: heartbeat.name, code: .replicaQuarantined,
            ClusterEvent.Figures(partitions: Int(clamping: count)))
    }

    /// Records a heartbeat that a node's watchdog sent for a blocked event loop. Its other fields are stale, and it is
    /// no evidence of liveness: the node still fails after `fail_after_ms`.
    /// - Returns: whether it was such a heartbeat.
    func noteBlockage(_ heartbeat: Heartbeat, now: Int) -> Bool {
        guard let condition = heartbeat.conditions?.first(where: { $0.code == .eventLoopBlocked }) else { return false }
        guard let node = state.members.first(where: { $0.id == heartbeat.node }), heartbeat.cluster == state.cluster,
            node.incarnation == heartbeat.incarnation
        else { return true }
        if blockages.updateValue((condition, now), forKey: node.id) == nil {
            log(.alarmRaised, .error, "\(node.name): \(condition.message)", node: node.name, code: condition.code)
        }
        return true
    }

    func blockage(of node: NodeID) -> NodeCondition? {
        guard let blockage = blockages[node] else { return nil }
        return clock.monotonic() - blockage.at < max(3_000, settings.failAfterMilliseconds) ? blockage.condition : nil
    }
}
