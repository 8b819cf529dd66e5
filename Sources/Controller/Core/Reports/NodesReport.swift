import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// Builds the documents of `GET /nodes`.
struct NodesReport {
    let view: ClusterView
    let rejections: Rejections
    let recovery: Recovery

    /// All members, and the configured nodes that have not joined yet, sorted by state (problems first) and then by
    /// name. O(partitions).
    func nodes() -> NodesDocument {
        let leaderCountByNode = leaderCounts()
        var documents = view.state.members.map { document(for: $0, leaderCountByNode: leaderCountByNode) }
        for name in view.settings.nodes where !documents.contains(where: { $0.name == name }) {
            // A removed node is listed, as a problem, only while its process still sends heartbeats.
            let isRunning = rejections.wasRejected(name, after: view.now - view.settings.failAfterMilliseconds)
            guard view.state.node(named: name)?.isRemoved != true || isRunning else { continue }
            documents.append(foreignNode(name) ?? waitingNode(name))
        }
        let ranks = NodeDocument.State.worstFirst
        func rank(_ node: NodeDocument) -> Int { ranks.firstIndex(of: node.state) ?? 0 }
        documents.sort { (rank($0), $0.name) < (rank($1), $1.name) }
        return NodesDocument(nodes: documents)
    }

    /// One node with its partitions.
    /// - Throws: `ControllerError.unknownNode`.
    func node(_ name: String) throws(ControllerError) -> NodeDocument {
        guard let record = view.state.members.first(where: { $0.name == name }) else {
            guard view.isKnownNonMember(name) else {
                throw ControllerError(.unknownNode, "The cluster has no node named \(name).")
            }
            var response = foreignNode(name) ?? waitingNode(name)
            response.partitions = []
            return response
        }
        var response = document(for: record, leaderCountByNode: leaderCounts())
        response.partitions =
            view.clusterMap?.partitions.enumerated().filter { $0.element.contains(record.id) }.map(\.offset) ?? []
        return response
    }

    private func leaderCounts() -> [NodeID: Int] {
        view.leaders().reduce(into: [:]) { counts, leader in
            if let leader { counts[leader.node, default: 0] += 1 }
        }
    }

    private func waitingNode(_ name: String) -> NodeDocument {
        let rejection = rejections[name].map { HealthFinding(.nodeRejected, $0) }
        let cause: String =
            view.clusterMap?.droppedNode(named: name) == nil
            ? "It has not sent its first heartbeat yet." : "A recovery has continued without it."
        return NodeDocument(
            name: name, state: rejection == nil ? .waiting : .failed,
            findings: [rejection ?? HealthFinding(.nodeWaiting, cause)],
            weight: PlacementNode.defaultWeight)
    }

    private func document(for record: NodeRecord, leaderCountByNode: [NodeID: Int]) -> NodeDocument {
        let heartbeat = view.heartbeats[record.id]
        let status = view.detector.status(of: record.id)
        let replicas = view.clusterMap?.partitions.count { $0.contains(record.id) } ?? 0
        let silenceMilliseconds = max(0, view.now - (status?.lastHeartbeatAt ?? view.startedAt))
        var reasons = view.findings(of: record.id)
        let state: NodeDocument.State
        switch status?.condition ?? .down {
        case .down, .lost:
            state = status?.isFailing == true || rejections[record.name] != nil ? .failed : .down
            if state == .down, heartbeat?.isStopping == true {
                reasons = [
                    HealthFinding(.heartbeatMissing, "It was stopped \(Wording.duration(silenceMilliseconds)) ago.")
                ]
            } else if state == .down {
                reasons = [
                    view.blockedEventLoopCondition(of: record.id)
                        ?? .heartbeatMissing(silenceMilliseconds)
                ]
            }
        case .suspect:
            state = .suspect
            reasons.append(.heartbeatMissing(silenceMilliseconds))
        case .up where view.isDegraded(record.id):
            state = .degraded
        case .up where record.isDraining:
            state = .draining
        case .up:
            state = view.clusterMap != nil && replicas == 0 ? .joining : .up
        }
        let replicasLeft = replicas + (view.clusterMap?.system?.contains(record.id) == true ? 1 : 0)
        if record.isDraining, status?.condition == .up {
            let removal: String = record.isRemovalDeferred == true ? " Stopping it removes it from the cluster." : ""
            reasons.append(
                replicasLeft == 0
                    ? HealthFinding(.drained, "Drained: safe to stop." + removal)
                    : HealthFinding(
                        .draining,
                        "Draining: \(replicasLeft) \(replicasLeft == 1 ? "replica" : "replicas") left to move.")
            )
        }
        if let rejection = rejections.displayedReason(record.name) {
            reasons.insert(HealthFinding(.nodeRejected, rejection), at: 0)
        }
        var response = NodeDocument(
            name: record.name, state: state, findings: reasons, weight: record.weight ?? PlacementNode.defaultWeight)
        if record.isDraining, replicasLeft == 0 { response.drained = true }
        if record.isRemoving { response.removing = true }
        response.id = record.id.rawValue
        (response.address, response.peerAddress, response.zone) = (record.address, record.peerAddress, record.zone)
        (response.replicas, response.leading) = (replicas, leaderCountByNode[record.id] ?? 0)
        (response.incarnation, response.boot) = (String(record.incarnation, radix: 16), record.boot)
        if let heartbeat {
            (response.backend, response.version) = (heartbeat.backend, heartbeat.version)
            (response.keys, response.bytesOnDisk) = (heartbeat.keys, heartbeat.bytesOnDisk)
            response.describeBackend(from: heartbeat)
            response.unflushed = heartbeat.unflushed
            response.level = heartbeat.level
            response.quarantines = heartbeat.corruption?.quarantines
            response.verificationMismatches = heartbeat.corruption?.mismatches
            response.lastHeartbeatMsAgo = silenceMilliseconds
        }
        return response
    }

    /// The document for a configured node that belongs to another cluster. `nil` unless a recovery is needed, because
    /// only then may the controller, rather than the node, have the wrong cluster identity.
    private func foreignNode(_ name: String) -> NodeDocument? {
        guard let (heartbeat, lastHeartbeatAt) = recovery.foreignHeartbeat(name, view) else { return nil }
        let silenceMilliseconds = max(0, view.now - lastHeartbeatAt)
        let isUp = silenceMilliseconds < view.settings.failAfterMilliseconds
        let reason =
            isUp
            ? HealthFinding(.unknownCluster, "It belongs to a cluster that is unknown to the controller.")
            : .heartbeatMissing(silenceMilliseconds)
        var response = NodeDocument(
            name: name, state: isUp ? .up : .down, findings: [reason],
            weight: heartbeat.weight ?? PlacementNode.defaultWeight)
        response.id = heartbeat.node.rawValue
        (response.address, response.peerAddress) = (heartbeat.address, heartbeat.peerAddress)
        (response.zone, response.backend, response.version) = (heartbeat.zone, heartbeat.backend, heartbeat.version)
        (response.keys, response.bytesOnDisk) = (heartbeat.keys, heartbeat.bytesOnDisk)
        response.describeBackend(from: heartbeat)
        (response.leading, response.lastHeartbeatMsAgo) = (heartbeat.leading.count, silenceMilliseconds)
        (response.incarnation, response.boot) = (String(heartbeat.incarnation, radix: 16), heartbeat.boot)
        return response
    }
}

extension HealthFinding {
    fileprivate static func heartbeatMissing(_ milliseconds: Int) -> HealthFinding {
        HealthFinding(.heartbeatMissing, "It has sent no heartbeat for \(Wording.duration(milliseconds)).")
    }
}
