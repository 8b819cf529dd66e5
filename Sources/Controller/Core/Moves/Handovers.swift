import KVProtocols

/// Tracks the nodes that an operator is about to stop, and whose leadership is therefore transferred to their peers.
struct Handovers {
    private struct Transfer: Hashable {
        /// The node's boot counter when the transfer was requested. The request applies until a new process reports a
        /// higher counter.
        var boot: UInt64
        var until: Int
        /// Whether the node's clients should switch to other nodes. See `shutdownRejection`.
        var sendsClientsAway = false
    }

    private static let transferLifetimeMilliseconds = 600_000

    private var yielding: [NodeID: Transfer] = [:]

    mutating func begin(_ node: NodeRecord, _ view: ClusterView) {
        let active = nodes(view)
        yielding = yielding.filter { active.contains($0.key) }
        let isReady = active.contains(node.id) && view.reports[node.id]?.leading.isEmpty == true
        yielding[node.id] = Transfer(
            boot: node.boot, until: view.now + Self.transferLifetimeMilliseconds, sendsClientsAway: isReady)
    }

    func nodes(_ view: ClusterView) -> Set<NodeID> {
        let active = yielding.filter { id, yield in
            yield.until > view.now && view.state.members.contains { $0.id == id && $0.boot == yield.boot }
        }
        return Set(active.keys)
    }

    /// The reason to reject the heartbeat of an old-release node that is about to be stopped; `nil` if it should not be
    /// rejected.
    ///
    /// Binaries of cluster level 5 close their clients' connections at shutdown, even during a request. A rejected node
    /// responds with 503, so its clients switch to other nodes before the shutdown.
    func shutdownRejection(to heartbeat: Heartbeat, _ view: ClusterView) -> String? {
        guard heartbeat.level == nil, heartbeat.leading.isEmpty, nodes(view).contains(heartbeat.node),
            yielding[heartbeat.node]?.sendsClientsAway == true
        else { return nil }
        return "it has transferred its leadership and is about to be stopped (kv upgrade next)"
    }
}
