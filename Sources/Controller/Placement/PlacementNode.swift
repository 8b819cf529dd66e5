public import KVProtocols

/// The properties of a node that matter for placement.
public struct PlacementNode: Hashable, Sendable {
    public var id: NodeID
    /// The zone, such as `rack2` or the nested `rack2/m7`. If empty, the node is in a zone of its own.
    public var zone: String
    /// Whether the node may keep its replicas.
    public var keepsReplicas: Bool
    /// Whether the node may receive more replicas.
    public var acceptsReplicas: Bool
    /// Whether the node counts towards quorums.
    public var isLive: Bool
    /// The node's share of replicas and of preferred leaders, compared with the other nodes: weight 200 gets twice as
    /// many as weight 100. At least 1.
    public var weight: Int
    /// Whether the node must not share a partition with another node of the same zone (the `isolate_zones` setting).
    package var requiresDistinctZone: Bool = false

    /// The default weight.
    public static let defaultWeight = 100
    /// The maximum weight. Higher weights would gain nothing, and this limit keeps products of weights and counts far
    /// from overflowing.
    public static let maximumWeight = 10_000

    public init(
        id: NodeID, zone: String = "", keepsReplicas: Bool = true, acceptsReplicas: Bool = true, isLive: Bool = true,
        weight: Int = PlacementNode.defaultWeight
    ) {
        self.id = id
        self.zone = zone
        self.keepsReplicas = keepsReplicas
        self.acceptsReplicas = acceptsReplicas
        self.isLive = isLive
        self.weight = min(max(1, weight), PlacementNode.maximumWeight)
    }

    package func withZoneIsolation(_ isIsolated: Bool) -> PlacementNode {
        var node: PlacementNode = self
        node.requiresDistinctZone = isIsolated
        return node
    }
}

/// A list of nodes that identifies nodes and zones by index, so that the loops of `Assignment` compare integers. The
/// nodes keep the order in which they were given. A node's load is a number of replicas or leaderships, divided by the
/// node's weight.
struct IndexedNodes {
    let nodes: [PlacementNode]
    let zones: Zones
    private let indexByID: [NodeID: Int]

    init(_ nodes: [PlacementNode]) {
        self.nodes = nodes
        zones = Zones(nodes.map(\.zone))
        indexByID = Dictionary(nodes.enumerated().map { ($1.id, $0) }) { _, last in last }
    }

    /// Whether neither zones nor weights constrain the placement.
    var isUniform: Bool { zones.areAllDistinct && nodes.allSatisfy { $0.weight == nodes[0].weight } }

    /// The node's index; `nil` if the node is not in the list, which means that it no longer exists.
    func index(of node: NodeID) -> Int? { indexByID[node] }

    func keepsReplicas(_ node: NodeID) -> Bool { index(of: node).map { nodes[$0].keepsReplicas } ?? false }

    func isLive(_ node: NodeID) -> Bool { index(of: node).map { nodes[$0].isLive } ?? false }

    /// Whether `left` replicas on node `one` are a smaller load than `right` replicas on node `other`, relative to the
    /// nodes' weights.
    ///
    /// To compare loads halfway through a move, as Webster's apportionment method does, callers pass doubled counts:
    /// `2 * count + 1` for a node that gains a replica, and `2 * count - 1` for a node that loses one.
    func isLighterLoad(_ left: Int, of one: Int, than right: Int, of other: Int) -> Bool {
        left * nodes[other].weight < right * nodes[one].weight
    }

    /// Returns the node indexes in ascending order of `count` divided by the node's weight. Ties are ordered by index.
    func sortedByLoad(_ nodeIndexes: [Int], by count: (Int) -> Int) -> [Int] {
        nodeIndexes.sorted { left, right in
            let (leftLoad, rightLoad) = (count(left) * nodes[right].weight, count(right) * nodes[left].weight)
            return leftLoad != rightLoad ? leftLoad < rightLoad : left < right
        }
    }

    /// Whether moving one replica from `old` to `new` brings both nodes closer to their weighted shares. With equal
    /// weights, that is the case if `old` has at least two more replicas than `new`. Repeating such moves terminates,
    /// and yields the shares of Webster's apportionment method.
    func improvesBalance(_ counts: [Int], from old: Int, to new: Int) -> Bool {
        isLighterLoad(2 * counts[new] + 1, of: new, than: 2 * counts[old] - 1, of: old)
    }

    /// Whether zone isolation forbids adding the node to `members`, because one of them is in the node's zone. The
    /// member `leaving` is ignored.
    func violatesIsolation(_ node: Int, joining members: [Int], without leaving: Int? = nil) -> Bool {
        nodes[node].requiresDistinctZone && members.contains { $0 != leaving && zones.areInSameZone(node, $0) }
    }

    /// Returns the best node for another replica: the node with the least zone overlap with `members`, and among those,
    /// the node with the fewest replicas for its weight.
    func bestAddition(to members: [Int], replicaCounts: [Int], excluding excluded: [Int] = []) -> (
        node: Int, overlap: Int
    )? {
        var best: (node: Int, overlap: Int)?
        for node in nodes.indices
        where nodes[node].acceptsReplicas && !members.contains(node) && !excluded.contains(node) {
            if violatesIsolation(node, joining: members) { continue }
            let overlap = zones.overlap(of: node, with: members)
            if let best {
                let isLighter = isLighterLoad(
                    2 * replicaCounts[node] + 1, of: node, than: 2 * replicaCounts[best.node] + 1, of: best.node)
                guard overlap == best.overlap ? isLighter : overlap < best.overlap else { continue }
            }
            best = (node, overlap)
        }
        return best
    }
}
