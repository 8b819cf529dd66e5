package import KVProtocols

/// Enforces the `isolate_zones` setting: no change adds a replica in a zone that the member set already uses. A set
/// that already has several replicas in one zone may keep them, because shrinking the set would be worse.
package struct ZoneIsolation: Sendable {
    /// The zone of each node that has `requiresDistinctZone` set. Other nodes have no entry.
    private let zones: [NodeID: String]

    package init(_ nodes: [PlacementNode]) {
        let isolated: [PlacementNode] = nodes.filter { $0.requiresDistinctZone && !$0.zone.isEmpty }
        zones = Dictionary(isolated.map { ($0.id, $0.zone) }) { first, _ in first }
    }

    /// Returns the number of distinct zones. Each empty name counts as a separate zone.
    package static func distinctZoneCount(_ zones: [String]) -> Int {
        zones.count(where: \.isEmpty) + Set(zones.filter { !$0.isEmpty }).count
    }

    package func hasMembersInSameZone(_ set: [NodeID]) -> Bool { set.contains { membersInZone(of: $0, in: set) > 1 } }

    /// Whether `set` may be the next member set after the membership `old`.
    package func allows(_ set: [NodeID], after old: Membership) -> Bool {
        set.allSatisfy {
            membersInZone(of: $0, in: set) <= maximumMembersInZone(of: $0, [old.members, old.previous ?? []])
        }
    }

    /// Appends candidates until the set has `size` members. A zone gets at most one member, or as many as it already
    /// has in one of `existingSets`.
    func fill(_ set: [NodeID], to size: Int, from candidates: [NodeID], existingSets: [[NodeID]]) -> [NodeID] {
        candidates.reduce(set) { set, node in
            set.count < size && membersInZone(of: node, in: set) < maximumMembersInZone(of: node, existingSets)
                ? set + [node] : set
        }
    }

    private func maximumMembersInZone(of node: NodeID, _ existingSets: [[NodeID]]) -> Int {
        existingSets.reduce(1) { max($0, membersInZone(of: node, in: $1)) }
    }

    /// Returns the number of members of `set` in the node's zone, including the node itself if it is a member. Returns
    /// 0 if the node has no entry in `zones`.
    private func membersInZone(of node: NodeID, in set: [NodeID]) -> Int {
        zones[node].map { zone in set.count { zones[$0] == zone } } ?? 0
    }
}
