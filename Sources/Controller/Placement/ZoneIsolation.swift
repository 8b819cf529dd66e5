package import KVProtocols

/// Enforces `isolate_zones`: no change adds a replica in a zone that the member set already uses. A set that already
/// has several replicas in one zone may keep them, because shrinking the set would be worse.
package struct ZoneIsolation: Sendable {
    /// The zones of only those nodes that have `excludesSiblings` set.
    private let zones: [NodeID: String]

    package init(_ nodes: [PlacementNode]) {
        let isolated: [PlacementNode] = nodes.filter { $0.excludesSiblings && !$0.zone.isEmpty }
        zones = Dictionary(isolated.map { ($0.id, $0.zone) }) { first, _ in first }
    }

    /// The number of different zones. An empty name is a zone of its own.
    package static func count(_ zones: [String]) -> Int {
        zones.count(where: \.isEmpty) + Set(zones.filter { !$0.isEmpty }).count
    }

    package func isCrowded(_ set: [NodeID]) -> Bool { set.contains { siblings(of: $0, in: set) > 1 } }

    /// Whether `set` may be the next member set after the membership `old`.
    package func allows(_ set: [NodeID], after old: Membership) -> Bool {
        set.allSatisfy { siblings(of: $0, in: set) <= limit(for: $0, [old.members, old.previous ?? []]) }
    }

    /// Appends candidates until the set has `size` members. A zone may get several members only if it has at least as
    /// many in one of `models`.
    func fill(_ set: [NodeID], to size: Int, from candidates: [NodeID], like models: [[NodeID]]) -> [NodeID] {
        candidates.reduce(set) { set, node in
            set.count < size && siblings(of: node, in: set) < limit(for: node, models) ? set + [node] : set
        }
    }

    private func limit(for node: NodeID, _ models: [[NodeID]]) -> Int {
        models.reduce(1) { max($0, siblings(of: node, in: $1)) }
    }

    /// The number of members in the node's zone, including the node itself.
    private func siblings(of node: NodeID, in set: [NodeID]) -> Int {
        zones[node].map { zone in set.count { zones[$0] == zone } } ?? 0
    }
}
