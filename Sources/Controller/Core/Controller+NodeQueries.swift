package import KVDocuments
import KVPlacement
import KVProtocols

extension Controller {
    /// All members, and the configured nodes that are none yet; problems first, then by name. O(partitions).
    package func nodes() -> NodesDocument {
        let leading = leadingCounts()
        var answers = state.members.map { answer(for: $0, leading: leading) }
        for name in settings.nodes where !answers.contains(where: { $0.name == name }) {
            guard state.node(named: name)?.isRemoved != true || refusals[name] != nil else { continue }
            answers.append(stranger(name) ?? waiting(name))
        }
        let ranks = NodeDocument.State.worstFirst
        func rank(_ node: NodeDocument) -> Int { ranks.firstIndex(of: node.state) ?? 0 }
        answers.sort { (rank($0), $0.name) < (rank($1), $1.name) }
        return NodesDocument(nodes: answers)
    }

    /// One node with its partitions.
    /// - Throws: `ControllerError.unknownNode`.
    package func node(_ name: String) throws(ControllerError) -> NodeDocument {
        guard let record = state.members.first(where: { $0.name == name }) else {
            guard settings.nodes.contains(name), state.node(named: name) == nil else {
                throw ControllerError(.unknownNode, "The cluster has no node named \(name).")
            }
            var answer = stranger(name) ?? waiting(name)
            answer.partitions = []
            return answer
        }
        var answer = answer(for: record, leading: leadingCounts())
        answer.partitions =
            clusterMap?.partitions.enumerated().filter { $0.element.contains(record.id) }.map(\.offset) ?? []
        return answer
    }

    private func leadingCounts() -> [NodeID: Int] {
        leaders().reduce(into: [:]) { counts, leader in
            if let leader { counts[leader.node, default: 0] += 1 }
        }
    }

    private func waiting(_ name: String) -> NodeDocument {
        NodeDocument(
            name: name, state: refusals[name] == nil ? .waiting : .failed,
            reasons: [refusals[name] ?? "It has not sent its first heartbeat yet."],
            weight: PlacementNode.standardWeight)
    }

    private func answer(for record: NodeRecord, leading: [NodeID: Int]) -> NodeDocument {
        let report = reports[record.id]
        let status = detector.status(of: record.id)
        let replicas = clusterMap?.partitions.count { $0.contains(record.id) } ?? 0
        let silent = max(0, clock.monotonic() - (status?.lastHeard ?? startedAt))
        var reasons = healthReasons(of: record.id)
        let state: NodeDocument.State
        switch status?.condition ?? .down {
        case .down, .lost:
            state = status?.isFailing == true || refusals[record.name] != nil ? .failed : .down
            if state == .down {
                reasons = [blockage(of: record.id)?.message ?? "It has sent no heartbeat for \(silent / 1000) s."]
            }
        case .suspect:
            state = .suspect
            reasons.append("It has sent no heartbeat for \(silent / 1000) s.")
        case .up where isDegraded(record.id):
            state = .degraded
        case .up where record.isDraining:
            state = .draining
        case .up:
            state = clusterMap != nil && replicas == 0 ? .joining : .up
        }
        if record.isDraining, status?.condition == .up {
            reasons.append(
                replicas == 0
                    ? "Drained: safe to stop."
                    : "Draining: \(replicas) \(replicas == 1 ? "replica" : "replicas") left to move.")
        }
        if let refusal = refusals[record.name] { reasons.insert(refusal, at: 0) }
        var answer = NodeDocument(
            name: record.name, state: state, reasons: reasons, weight: record.weight ?? PlacementNode.standardWeight)
        answer.id = record.id.rawValue
        (answer.address, answer.peerAddress, answer.zone) = (record.address, record.peerAddress, record.zone)
        (answer.replicas, answer.leading) = (replicas, leading[record.id] ?? 0)
        (answer.incarnation, answer.boot) = (String(record.incarnation, radix: 16), record.boot)
        if let report {
            (answer.backend, answer.version) = (report.backend, report.version)
            (answer.keys, answer.bytesOnDisk) = (report.keys, report.bytesOnDisk)
            answer.unflushed = report.unflushed
            answer.level = report.level
            answer.quarantines = report.corruption?.quarantines
            answer.verificationMismatches = report.corruption?.mismatches
            answer.lastHeartbeatMsAgo = silent
        }
        return answer
    }
}
