import KVProtocols

/// One round of a recovery, in which all nodes of a cluster report their state.
struct RecoveryRound {
    struct Response: Sendable {
        var heartbeat: Heartbeat
        var holdings: Holdings
        var standing: Standing
        /// Whether the controller or a peer has seen a newer state of the same data directory.
        var isRolledBack: Bool
    }

    /// The delay until the next heartbeat of a node that has received the round's request.
    private static let nextHeartbeatMilliseconds = 50

    let request: RecoveryRequest
    let cluster: UInt64
    /// The epoch that the nodes must persist before they respond, and below which they then reject maps. It is 0 in the
    /// first round, which changes nothing.
    let fenceEpoch: UInt64
    let startedAt: Int
    private(set) var responses: [String: Response] = [:]
    /// The nodes whose storage has failed. They can neither persist the fence nor supply their data, so they count as
    /// if they had not responded.
    private(set) var failedNodes: Set<String> = []

    /// Records the node's response if the heartbeat carries one. Returns a reply that requests the node's state if the
    /// node has not responded yet, and otherwise `nil`.
    mutating func stateRequest(to heartbeat: Heartbeat, as standing: Standing, _ view: ClusterView) -> HeartbeatReply? {
        guard heartbeat.cluster == cluster else { return nil }
        if !heartbeat.health.ok {
            failedNodes.insert(heartbeat.name)
            responses[heartbeat.name] = nil
        } else if let holdings = heartbeat.holdings, holdings.fence >= fenceEpoch {
            failedNodes.remove(heartbeat.name)
            let record = cluster == view.state.cluster ? view.state.node(named: heartbeat.name) : nil
            let isOlder = record.map { record in
                record.id == heartbeat.node && record.incarnation == heartbeat.incarnation
                    && (heartbeat.boot < record.boot || heartbeat.durable < record.durable)
            }
            responses[heartbeat.name] = Response(
                heartbeat: heartbeat, holdings: holdings, standing: standing,
                isRolledBack: isOlder == true || heartbeat.isRolledBack)
            return nil
        }
        guard responses[heartbeat.name] == nil else { return nil }
        return Self.stateRequest(to: heartbeat, cluster: cluster, fence: fenceEpoch)
    }

    /// A heartbeat reply that requests the node's state. The node ignores the rest of the reply.
    static func stateRequest(to heartbeat: Heartbeat, cluster: UInt64, fence: UInt64) -> HeartbeatReply {
        var reply = HeartbeatReply(
            verdict: .welcome, cluster: cluster, node: heartbeat.node, nextMilliseconds: Self.nextHeartbeatMilliseconds)
        reply.fence = fence
        return reply
    }

    /// Whether all nodes that are up have responded, or the round has timed out.
    /// - Parameter senderNames: the nodes that have recently sent a heartbeat for this round's cluster.
    func isFinished(senderNames: [String], _ view: ClusterView) -> Bool {
        let timeout = view.settings.failAfterMilliseconds + 2 * view.settings.heartbeatMilliseconds
        if view.now - startedAt >= timeout { return true }
        // Nodes that joined by invitation are listed only in maps, not in the configuration.
        let newest = (responses.values.map(\.holdings.map) + [view.clusterMap]).compactMap { $0 }.max {
            $0.epoch < $1.epoch
        }
        let expected = view.settings.nodes + senderNames + (newest?.nodes.map(\.name) ?? [])
        func isSettled(_ name: String) -> Bool { responses[name] != nil || failedNodes.contains(name) }
        if !view.settings.nodes.isEmpty, expected.allSatisfy(isSettled) { return true }
        // Right after the controller starts, the first heartbeats of live nodes may still be missing.
        return view.now - view.startedAt >= timeout && senderNames.allSatisfy(isSettled)
    }
}
