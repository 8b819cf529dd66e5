import KVProtocols
import KVPeers

/// The consequences of missing links: the health reasons that operators see, and whether this node can serve at all.
extension Node {
    /// Returns one health reason for each link that has been missing for longer than a node takes to start.
    func linkReasons(_ report: CoreReport) -> [HealthFinding] {
        let lastingFailures = network.failures.filter(\.isLasting)
        guard !lastingFailures.isEmpty else { return [] }
        var reasons = lastingFailures.prefix(Self.maximumListedLinks).map { failure in
            switch failure.kind {
            case .unresolved, .unreachable: "no link to \(failure.peer): \(failure.cause)"
            case .noInbound:
                "\(failure.peer.name) has not connected to this node: allow its traffic to \(settings.peerAddress)"
            }
        }
        if lastingFailures.count > Self.maximumListedLinks {
            reasons.append("\(lastingFailures.count - Self.maximumListedLinks) more links are missing")
        }
        let missing = reasons.map { HealthFinding(.linkDown, $0) }
        return isIsolatedFromPeers(report) ? [Self.isolatedCondition] + missing : missing
    }

    private static let maximumListedLinks = 8
    static let isolatedCondition = HealthFinding(
        .isolated, "this node cannot reach any peer and is not the leader of any partition")

    /// Whether clients should use other nodes, because this node can reach no peer and is not the leader of any
    /// partition.
    ///
    /// Container platforms publish a node's name, or let connections through to the node, only once the node is ready,
    /// and an isolated node is not ready. If every missing link were evidence of isolation, nodes would wait forever
    /// for each other to become ready. A link is therefore ignored if the peer's name cannot be resolved. A missing
    /// inbound link is evidence only if the controller reports that the peer has resolved this node's name and still
    /// cannot reach this node (`network.missedBy`).
    func isIsolatedFromPeers(_ report: CoreReport) -> Bool {
        guard report.connectedPeers.isEmpty, report.ledPartitions.isEmpty else { return false }
        let failures = network.failures
        guard !failures.isEmpty, failures.allSatisfy(\.isLasting) else { return false }
        return failures.contains { failure in
            switch failure.kind {
            case .unresolved: false
            case .unreachable: true
            case .noInbound: network.missedBy.contains(failure.peer.node)
            }
        }
    }

    /// Adds the peers that this node cannot reach to the heartbeat.
    func addUnreachablePeers(to heartbeat: inout Heartbeat) {
        let outboundFailures = network.failures.filter { $0.kind != .noInbound }
        heartbeat.unreachable = outboundFailures.map(\.peer.node)
        let unresolved = outboundFailures.filter { $0.kind == .unresolved }.map(\.peer.node)
        heartbeat.unnamed = unresolved.isEmpty ? nil : unresolved
    }
}
