import KVPlacement
import KVProtocols

/// Evaluates the nodes' reports about their links: a node may reach the controller and yet none of its peers.
extension Controller {
    /// Names the live nodes that can't reach each other, with the addresses they try, in as few sentences as possible:
    /// a machine with a closed port is named once, not by each of its peers.
    func linkReasons() -> [String] {
        guard let map = clusterMap else { return [] }
        var lost = lostLinks()
        var reasons: [String] = []
        while !lost.isEmpty {
            let targets = Dictionary(grouping: lost, by: \.to).max(by: Self.isLesser)
            let sources = Dictionary(grouping: lost, by: \.from).max(by: Self.isLesser)
            guard let targets, let sources else { break }
            let isTarget = targets.value.count >= sources.value.count
            let links = isTarget ? targets.value : sources.value
            let from = isTarget ? links.map(\.from) : [sources.key]
            let to = isTarget ? [targets.key] : links.map(\.to)
            let addresses = to.compactMap(map.node).map { "\($0.name) at \($0.peerAddress)" }
            reasons.append(
                "\(Self.list(from.map(name))) cannot connect to \(Self.list(addresses)). Allow peer traffic to "
                    + "\(to.count == 1 ? "that address" : "those addresses"), or correct peer_advertise")
            lost.removeAll { isTarget ? $0.to == targets.key : $0.from == sources.key }
        }
        return reasons
    }

    /// Live nodes that resolve this one's name but can't reach its peer address, which it can't notice by itself.
    func missedBy(_ node: NodeID) -> [NodeID]? {
        let missing = lostLinks().filter { $0.to == node && reports[$0.from]?.unnamed?.contains(node) != true }
        return missing.isEmpty ? nil : missing.map(\.from)
    }

    /// Whether a live node has no working link to any other and leads nothing, so that it can serve no request.
    func isCutOff(_ node: NodeID) -> Bool {
        guard !verdictMemory.missingLinks.isEmpty, reports[node]?.leading.isEmpty == true else { return false }
        let others = state.members.map(\.id).filter { $0 != node && detector.isLive($0) }
        return !others.isEmpty && others.allSatisfy { isLinkLost(from: node, to: $0) || isLinkLost(from: $0, to: node) }
    }

    private func lostLinks() -> [VerdictMemory.Link] {
        verdictMemory.missingLinks.keys.filter { isLinkLost(from: $0.from, to: $0.to) }
            .sorted { ($0.from, $0.to) < ($1.from, $1.to) }
    }

    private static func isLesser(
        _ one: (key: NodeID, value: [VerdictMemory.Link]), _ other: (key: NodeID, value: [VerdictMemory.Link])
    ) -> Bool { (one.value.count, other.key) < (other.value.count, one.key) }

    /// "a", "a and b", "a, b and c".
    private static func list(_ names: [String]) -> String {
        guard let last = names.last, names.count > 1 else { return names.first ?? "" }
        return names.dropLast().joined(separator: ", ") + " and " + last
    }
}
