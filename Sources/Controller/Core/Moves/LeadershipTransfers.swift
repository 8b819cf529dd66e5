import KVProtocols

/// Tracks the nodes that an operator is about to stop, and whose leadership is therefore transferred to their peers.
struct LeadershipTransfers {
    private struct Transfer: Hashable {
        /// The node's boot counter when the transfer was requested. The request applies until a new process reports a
        /// higher counter.
        var boot: UInt64
        var expiresAt: Int
        /// Whether the node's clients should switch to other nodes. Set when the transfer is requested again and the
        /// node no longer leads any partition. See `shutdownRejection`.
        var sendsClientsAway = false
    }

    private static let transferLifetimeMilliseconds = 600_000

    private var transfers: [NodeID: Transfer] = [:]

    mutating func begin(_ node: NodeRecord, _ view: ClusterView) {
        let active = transferringNodes(view)
        transfers = transfers.filter { active.contains($0.key) }
        let hasTransferred = active.contains(node.id) && view.heartbeats[node.id]?.leading.isEmpty == true
        transfers[node.id] = Transfer(
            boot: node.boot, expiresAt: view.now + Self.transferLifetimeMilliseconds, sendsClientsAway: hasTransferred)
    }

    func transferringNodes(_ view: ClusterView) -> Set<NodeID> {
        let active = transfers.filter { id, transfer in
            transfer.expiresAt > view.now && view.state.members.contains { $0.id == id && $0.boot == transfer.boot }
        }
        return Set(active.keys)
    }

    /// The reason to reject the heartbeat of an old-release node that is about to be stopped; `nil` if it should not be
    /// rejected.
    ///
    /// Binaries of cluster level 5 close their clients' connections at shutdown, even during a request. A rejected node
    /// responds with 503, so its clients switch to other nodes before the shutdown.
    func shutdownRejection(to heartbeat: Heartbeat, _ view: ClusterView) -> String? {
        guard heartbeat.level == nil, heartbeat.leading.isEmpty, transferringNodes(view).contains(heartbeat.node),
            transfers[heartbeat.node]?.sendsClientsAway == true
        else { return nil }
        return "it has transferred its leadership and is about to be stopped (kv upgrade next)"
    }
}
