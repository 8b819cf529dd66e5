import KVDocuments
import KVPlacement
import KVProtocols

/// Describes the effect of missing replicas, and what happens to them next.
struct FailureReport {
    let view: ClusterView
    let assessment: Assessment
    let isHalted: Bool

    /// Describes how the partitions without a quorum affect clients; `nil` if all partitions have a quorum.
    static func effect(on partitions: [ClusterHealth.Partition]) -> String? {
        let stuck: [ClusterHealth.Partition] = partitions.filter { !$0.hasQuorum }
        guard !stuck.isEmpty else { return nil }
        let (all, unreadable): (String, Int) = (Wording.partitions(stuck.count), stuck.count { !$0.reads })
        let effect: String =
            switch unreadable {
            case stuck.count: "keys in \(all) are unavailable"
            case 0: "writes fail in \(all), but reads work,"
            default: "writes fail in \(all), and reads in \(unreadable) of them,"
            }
        return effect + " because too few replicas are working"
    }

    func outage() -> Reason? {
        guard let map = view.clusterMap, let effect = Self.effect(on: assessment.partitions.map(\.health)) else {
            return nil
        }
        let stuck: [Int] = map.partitions.indices.filter { !assessment.partitions[$0].health.hasQuorum }
        let missing: Set<NodeID> = Set(
            stuck.flatMap { map.partitions[$0].everyone }.filter { !view.detector.isLive($0) })
        // Only a recovery plan can report which data is lost, because it queries the nodes and states its assumptions.
        let advice: String =
            missing.isEmpty
            ? "Repair the disks or the network of the nodes that are degraded"
            : "That lasts until the missing nodes are back with their data, or kv recover has run"
        return Reason(.noQuorum, "\(effect.prefix(1).uppercased())\(effect.dropFirst()). \(advice)")
    }

    /// One note for each node that is down, until its replicas begin to move.
    func notes() -> [String] {
        guard let map = view.clusterMap, !isHalted else { return [] }
        let receivers: [NodeRecord] = view.state.members.filter {
            view.detector.isLive($0.id) && !$0.isDraining && !view.isDegraded($0.id)
        }
        return view.state.members.compactMap { node in
            guard let status = view.detector.status(of: node.id), !status.condition.isLive else { return nil }
            let held: [Int] = map.partitions.indices.filter { map.partitions[$0].members.contains(node.id) }
            // A node that causes an outage is covered by `outage()`.
            guard !held.isEmpty, held.allSatisfy({ assessment.partitions[$0].health.hasQuorum }) else { return nil }
            guard view.capacity(of: receivers) >= map.policy.replicas else {
                return "No other node can take the replicas of \(node.name). Bring it back, or add a node"
            }
            let left: Int = status.since + view.settings.replaceAfterMilliseconds - view.now
            guard status.condition == .down, left > 0 else { return nil }
            return "The partitions of \(node.name) will be re-replicated unless it returns within "
                + Wording.duration(left)
        }
    }
}
