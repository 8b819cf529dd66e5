import KVProtocols
import KVTransport

/// The consequences of missing links: what people are told, and whether this node can serve at all.
extension Node {
    /// One sentence for each link that has been missing for longer than a node takes to start.
    func linkReasons(_ report: CoreReport) -> [HealthReason] {
        let lasting = network.troubles.filter(\.isLasting)
        guard !lasting.isEmpty else { return [] }
        var reasons = lasting.prefix(Self.maximumTold).map { trouble in
            switch trouble.kind {
            case .nameless, .unreachable: "no link to \(trouble.peer): \(trouble.cause)"
            case .unheard:
                "\(trouble.peer.name) has not connected to this node: allow its traffic to \(settings.peerAddress)"
            }
        }
        if lasting.count > Self.maximumTold {
            reasons.append("\(lasting.count - Self.maximumTold) more links are missing")
        }
        let missing = reasons.map { HealthReason("link_down", $0) }
        return isCutOff(report) ? [HealthReason(Self.isolation)] + missing : missing
    }

    private static let maximumTold = 8
    static let isolation = NodeCondition(
        .isolated, "this node cannot reach any peer and is not the leader of any partition")

    /// Whether clients should use other nodes: this node reaches no peer, and leads nothing without them.
    ///
    /// Container platforms publish a node's name, or let connections through to it, only once it is ready. Names that
    /// can't be resolved therefore don't count, neither those of peers nor, as far as the controller knows, this node's
    /// own: nodes that wait for each other to become ready would wait for ever.
    func isCutOff(_ report: CoreReport) -> Bool {
        guard report.connected.isEmpty, report.leading.isEmpty else { return false }
        let troubles = network.troubles
        guard !troubles.isEmpty, troubles.allSatisfy(\.isLasting) else { return false }
        return troubles.contains { trouble in
            switch trouble.kind {
            case .nameless: false
            case .unreachable: true
            case .unheard: network.missedBy.contains(trouble.peer.node)
            }
        }
    }

    /// Tells the controller which peers this node can't reach.
    func noteLinks(in heartbeat: inout Heartbeat) {
        let missed = network.troubles.filter { $0.kind != .unheard }
        heartbeat.unreachable = missed.map(\.peer.node)
        let unnamed = missed.filter { $0.kind == .nameless }.map(\.peer.node)
        heartbeat.unnamed = unnamed.isEmpty ? nil : unnamed
    }
}
