import KVDocuments
import KVProtocols

/// Whether a node may give up its data, for instance to change its storage engine: the other members must have all of
/// it.
extension Controller {
    /// Why the node can't start again with an empty folder; `nil` when it can. O(partitions).
    package func obstacle(toSparing name: String) -> String? {
        snapshot().obstacle(toSparing: name, isRefused: refusals[name] != nil) { partition in
            clusterMap.map { $0.partitions[partition].quorum ?? $0.unsizedPolicy.quorum } ?? .recovery
        }
    }
}

extension StateDocument {
    /// Why the node can't give up its data; `nil` when it can. A controller that lost its state, restored an old one,
    /// or can't store a new one does not know for certain.
    /// - Parameters:
    ///   - quorum: returns the quorum sizes of a partition.
    ///   - isRefused: tells a refused node from one whose storage has failed; both have the state `failed`.
    func obstacle(toSparing name: String, isRefused: Bool = true, quorum: (Int) -> Quorum) -> String? {
        guard [.ok, .degraded].contains(health.verdict) else {
            return "the cluster is \(health.verdict)" + (health.reasons.first.map { ": \($0)" } ?? "")
        }
        if health.storable != true { return "the controller can't store its state" }
        if let lost = health.alarm {
            return
                "\(lost.joined(separator: ", ")) were lost at once, and nobody replaces them before they are back or "
                + "the alarm is acknowledged"
        }
        let strangers: Set<NodeDocument.State> = isRefused ? [.waiting, .failed] : [.waiting]
        guard let node = nodes.first(where: { $0.name == name }), !strangers.contains(node.state) else {
            return "the controller has no member \(name), or refuses it"
        }
        if partitions.isEmpty { return "there is no cluster map yet" }
        let working = Set(nodes.filter { [.up, .draining].contains($0.state) }.map(\.name))
        for partition in partitions
        where partition.members.contains(name) || partition.previous?.contains(name) == true {
            let quorum = quorum(partition.partition).both(of: partition.members.count)
            if let obstacle = partition.obstacle(toSparing: name, working: working, quorum: quorum) { return obstacle }
        }
        return nil
    }
}

extension PartitionsDocument.Partition {
    /// Why the other members don't have everything, or are too few to serve without the node.
    /// - Parameter working: the nodes that are up and can store.
    fileprivate func obstacle(toSparing node: String, working: Set<String>, quorum: Int) -> String? {
        let name = "partition \(partition)"
        if previous != nil { return "\(name) is being moved" }
        let others = members.filter { $0 != node }
        if others.count < quorum { return "\(name) has too few other members to serve without this one" }
        if let corrupt = quarantined?.first(where: { $0 != node }) {
            return "the replica of \(name) on \(corrupt) is quarantined"
        }
        if let down = others.first(where: { !working.contains($0) }) {
            return "\(down), which holds \(name), is not up"
        }
        if !synced { return "the members of \(name) are still being compared" }
        return lagging.first { $0 != node }.map { "\($0) lags behind in \(name)" }
    }
}
