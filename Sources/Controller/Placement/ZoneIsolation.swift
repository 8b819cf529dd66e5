package import KVProtocols

/// Enforces the `isolate_zones` setting: no change adds a replica in a zone that the member set already uses. A set
/// that already has several replicas in one zone may keep them, because shrinking the set would be worse.
package struct ZoneIsolation: Sendable {
    /// The zone of each node that has `excludesSiblings` set. Other nodes have no entry.
    private let zones: [NodeID: String]

    package init(_ nodes: [PlacementNode]) {
        let isolated: [PlacementNode] = nodes.filter { $0.excludesSiblings && !$0.zone.isEmpty }
        zones = Dictionary(isolated.map { ($0.id, $0.zone) }) { first, _ in first }
    }

    /// Returns the number of distinct zones. Each empty name counts as a separate zone.
    package static func count(_ zones: [String]) -> Int {
        zones.count(where: \.isEmpty) + Set(zones.filter { !$0.isEmpty }).count
    }

    package func isCrowded(_ set: [NodeID]) -> Bool { set.contains { siblings(of: $0, in: set) > 1 } }

    /// Whether `set` may be the next member set after the membership `old`.
    package func allows(_ set: [NodeID], after old: Membership) -> Bool {
        set.allSatisfy { siblings(of: $0, in: set) <= limit(for: $0, [old.members, old.previous ?? []]) }
    }

    /// Appends candidates until the set has `size` members. A zone gets at most one member, or as many as it already
    /// has in one of `models`.
    func fill(_ set: [NodeID], to size: Int, from candidates: [NodeID], like models: [[NodeID]]) -> [NodeID] {
        candidates.reduce(set) { set, node in
            set.count < size && siblings(of: node, in: set) < limit(for: node, models) ? set + [node] : set
        }
    }

    private func limit(for node: NodeID, _ models: [[NodeID]]) -> Int {
        models.reduce(1) { max($0, siblings(of: node, in: $1)) }
    }

    /// Returns the number of members of `set` in the node's zone, including the node itself if it is a member. Returns
    /// 0 if the node has no entry in `zones`.
    private func siblings(of node: NodeID, in set: [NodeID]) -> Int {
        zones[node].map { zone in set.count { zones[$0] == zone } } ?? 0
    }
}
