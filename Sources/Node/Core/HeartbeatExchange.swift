import KVProtocols
import KVTransport

/// A node's part in a recovery, in which the controller learns the cluster from its nodes.
extension Node {
    /// The interval of heartbeats during a recovery.
    private static let recoveryMilliseconds = 50

    /// Raises the fence and, once that is durable, has the next heartbeat carry this node's holdings. Until then the
    /// controller asks again and does not count the node: with a full disk that may take hours.
    func obey(fence: UInt64) async -> Beat {
        guard let isDurable = await core.perform({ $0.raiseFence(to: fence) }) else { return .stopped }
        if isDurable { bond.oweHoldings() }
        return .answered(next: Self.recoveryMilliseconds)
    }

    /// Sends the holdings once to each controller that does not know of the recovery that this node has begun, so that
    /// it learns why its maps are rejected.
    func tellOfFence(_ reply: HeartbeatReply, _ report: CoreReport) {
        guard report.fence > 0, let theirs = reply.mapEpoch, theirs < report.fence, let number = reply.controller else {
            return
        }
        bond.oweHoldings(to: number)
    }

    /// Shows peers the incarnation that a recovery's map gave this node.
    func showIncarnation(_ map: ClusterMap, _ report: CoreReport) async {
        guard let identity = report.identity, let own = map.node(identity.node),
            own.incarnation != identity.incarnation, let now = await core.perform({ $0.identity })
        else { return }
        network.update(identity: now)
    }

    /// The problems between this node and its controller, in sentences.
    func complaints(_ report: CoreReport) -> [String] {
        var sentences = bond.complaint.map { [$0] } ?? []
        if report.fence > report.map?.epoch ?? 0 {
            sentences.append("a recovery of the cluster was begun and has not ended; run it again: kv recover")
        }
        return sentences
    }
}
