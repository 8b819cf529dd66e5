/// The nested zones of a list of nodes, which are identified by their index in that list. `rack2/m7` is the zone `m7`
/// within `rack2`, and so has two levels.
struct Zones {
    /// The maximum number of zone levels. Any further slashes are part of the innermost name.
    private static let maximumDepth = 4

    /// For each level, outermost first, a numeric ID for each node's zone. The ID is the index of the first node in
    /// that zone.
    private let levels: [[Int]]

    /// - Parameter names: an empty name gives the node a zone of its own.
    init(_ names: [String]) {
        let paths = names.map { $0.split(separator: "/", maxSplits: Self.maximumDepth - 1) }
        levels = (1...max(1, paths.map(\.count).max() ?? 1)).map { depth in
            var numbers: [ArraySlice<Substring>: Int] = [:]
            return paths.enumerated().map { nodeIndex, path in
                guard !path.isEmpty else { return nodeIndex }
                let number = numbers[path.prefix(depth)] ?? nodeIndex
                numbers[path.prefix(depth)] = number
                return number
            }
        }
    }

    /// For each level that has more than one zone, outermost first, the zone of each node. Empty if no node has a zone.
    static func levels<Node>(of names: [Node: String]) -> [[Node: String]] {
        let paths: [Node: [Substring]] = names.mapValues { $0.split(separator: "/", maxSplits: maximumDepth - 1) }
        let depths: Int = paths.values.map(\.count).max() ?? 0
        return (0..<depths).compactMap { depth in
            var zones: [Node: String] = [:]
            for (node, path) in paths {
                // A node without a zone gets a unique zone name, because no other name begins with a slash.
                zones[node] = path.isEmpty ? "/\(node)" : path.prefix(depth + 1).joined(separator: "/")
            }
            return Set(zones.values).count > 1 ? zones : nil
        }
    }

    /// Whether no two nodes share a zone at any level.
    var areAllDistinct: Bool { levels[0].elementsEqual(levels[0].indices) }

    func areInSameZone(_ one: Int, _ other: Int) -> Bool { levels.allSatisfy { $0[one] == $0[other] } }

    /// The number of levels at which `node` shares a zone with one of `members`, ignoring the member `leaving`. A
    /// replica is best placed where the overlap is lowest.
    func overlap(of node: Int, with members: [Int], without leaving: Int? = nil) -> Int {
        levels.count { zone in members.contains { $0 != leaving && zone[$0] == zone[node] } }
    }

    /// The number of zones that the nodes occupy at each level.
    func zoneCounts(_ nodes: [Int]) -> [Int] { levels.map { zone in Set(nodes.map { zone[$0] }).count } }

    /// Returns those of `candidates` that have the highest zone overlap with the other `members`, and the value of that
    /// overlap.
    func mostCrowded(_ candidates: [Int], among members: [Int]) -> (nodes: [Int], overlap: Int) {
        let highest = candidates.map { overlap(of: $0, with: members, without: $0) }.max() ?? 0
        return (candidates.filter { overlap(of: $0, with: members, without: $0) == highest }, highest)
    }
}
