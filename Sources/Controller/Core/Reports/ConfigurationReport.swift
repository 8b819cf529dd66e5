import KVPlacement
import KVProtocols

/// Notes about configuration files that contradict each other, or the cluster.
struct ConfigurationReport {
    let view: ClusterView

    func notes() -> [String] { clusterNameNotes() + [limitsNote].compactMap(\.self) }

    private var limitsNote: String? {
        let nodes: [(name: String, limits: RequestSizeLimits)] = view.state.members.compactMap { member in
            guard view.detector.isLive(member.id), let limits = view.heartbeats[member.id]?.limits else { return nil }
            return (member.name, limits)
        }
        return RequestSizeLimits.difference(among: nodes).map { "The limit \($0)" }
    }

    /// A node with another cluster name is accepted, because the name may have been changed in only one file. But if
    /// other nodes have the right name, that node may be meant for another cluster.
    private func clusterNameNotes() -> [String] {
        let name: String = view.state.name
        let configured: [(node: String, cluster: String)] = view.state.members.compactMap { member in
            view.heartbeats[member.id]?.clusterName.map { (member.name, $0) }
        }
        let differing: [(node: String, cluster: String)] = configured.filter { $0.cluster != name }
        let nameOnAllNodes: String? = differing.count == view.state.members.count ? differing.first?.cluster : nil
        if let changed = view.settings.cluster == name ? nameOnAllNodes : view.settings.cluster {
            return [
                "cluster.name is configured as \(changed), but the cluster was created as \(name) and cannot be "
                    + "renamed. Change the setting back in every configuration file"
            ]
        }
        guard differing.count < configured.count else { return [] }
        return differing.map { node, cluster in
            "\(node) is configured for cluster \(cluster) but has joined cluster \(name). If it is meant for another "
                + "cluster, run kv remove \(node). Otherwise change its cluster.name back"
        }
    }
}
