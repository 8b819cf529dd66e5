import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// Describes the effect of missing replicas, and what happens to them next.
struct FailureReport {
    let view: ClusterView
    let assessment: Assessment
    let isRereplicationPaused: Bool

    /// Describes how the partitions without a quorum affect clients; `nil` if all partitions have a quorum.
    static func effect(on partitions: [ClusterHealth.Partition]) -> String? {
        let withoutQuorum: [ClusterHealth.Partition] = partitions.filter { !$0.hasQuorum }
        guard !withoutQuorum.isEmpty else { return nil }
        let (countText, unreadable): (String, Int) = (
            Wording.partitions(withoutQuorum.count), withoutQuorum.count { !$0.servesReads }
        )
        let effect: String =
            switch unreadable {
            case withoutQuorum.count: "keys in \(countText) are unavailable"
            case 0: "writes fail in \(countText), but reads work,"
            default: "writes fail in \(countText), and reads in \(unreadable) of them,"
            }
        return effect + " because too few replicas are working"
    }

    func outage() -> HealthFinding? {
        guard let map = view.clusterMap, let effect = Self.effect(on: assessment.partitions.map(\.health)) else {
            return nil
        }
        let withoutQuorum: [Int] = map.partitions.indices.filter { !assessment.partitions[$0].health.hasQuorum }
        let missing: Set<NodeID> = Set(
            withoutQuorum.flatMap { map.partitions[$0].everyone }.filter { !view.detector.isLive($0) })
        // The advice does not state which data is lost. Only the plan of `kv recover` can report that, because it
        // queries the nodes and states its assumptions.
        let advice: String =
            missing.isEmpty
            ? "Repair the disks or the network of the nodes that are degraded"
            : "That lasts until the missing nodes are back with their data, or kv recover has run"
        return HealthFinding(.noQuorum, "\(effect.prefix(1).uppercased())\(effect.dropFirst()). \(advice)")
    }

    /// One note for each node that is down, on what will happen to its replicas. The note ends when they begin to move.
    func notes() -> [String] {
        guard let map = view.clusterMap, !isRereplicationPaused else { return [] }
        let receivers: [NodeRecord] = view.state.members.filter {
            view.detector.isLive($0.id) && !$0.isDraining && !view.isDegraded($0.id)
        }
        return view.state.members.compactMap { node in
            guard let status = view.detector.status(of: node.id), !status.condition.isLive else { return nil }
            let nodePartitions: [Int] = map.partitions.indices.filter { map.partitions[$0].members.contains(node.id) }
            // A node that causes an outage is covered by `outage()`.
            guard !nodePartitions.isEmpty, nodePartitions.allSatisfy({ assessment.partitions[$0].health.hasQuorum })
            else { return nil }
            guard view.maximumReplicasPerPartition(on: receivers) >= map.policy.replicas else {
                return "No other node can take the replicas of \(node.name). Bring it back, or add a node"
            }
            let millisecondsLeft: Int = status.changedAt + view.settings.replaceAfterMilliseconds - view.now
            guard status.condition == .down, millisecondsLeft > 0 else { return nil }
            return "The partitions of \(node.name) will be re-replicated unless it returns within "
                + Wording.duration(millisecondsLeft)
        }
    }
}
