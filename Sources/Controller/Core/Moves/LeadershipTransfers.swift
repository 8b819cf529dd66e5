import KVProtocols

/// Tracks the nodes that an operator is about to stop, and whose leadership is therefore transferred to their peers.
struct LeadershipTransfers {
    private struct Transfer: Hashable {
        /// The node's boot counter when the transfer was requested. The request applies until a new process reports a
        /// higher counter.
        var boot: UInt64
        var expiresAt: Int
    }

    private static let transferLifetimeMilliseconds = 600_000

    private var transfers: [NodeID: Transfer] = [:]

    mutating func begin(_ node: NodeRecord, _ view: ClusterView) {
        let active = transferringNodes(view)
        transfers = transfers.filter { active.contains($0.key) }
        transfers[node.id] = Transfer(boot: node.boot, expiresAt: view.now + Self.transferLifetimeMilliseconds)
    }

    func transferringNodes(_ view: ClusterView) -> Set<NodeID> {
        let active = transfers.filter { id, transfer in
            transfer.expiresAt > view.now && view.state.members.contains { $0.id == id && $0.boot == transfer.boot }
        }
        return Set(active.keys)
    }
}
