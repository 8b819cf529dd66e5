import KVDocuments
import KVProtocols

/// The progress of an upgrade to the newest cluster level.
struct UpgradeStatus {
    let view: ClusterView

    /// The progress of the upgrade. Before the first map, no upgrade is pending.
    func document() -> UpgradeDocument {
        let level = view.clusterMap?.level ?? ClusterLevel.newest
        return UpgradeDocument(
            level: level, newest: ClusterLevel.newest, finished: level >= ClusterLevel.newest,
            waitingFor: level >= ClusterLevel.newest ? [] : nodeNamesBelowLevel(ClusterLevel.newest))
    }

    /// The names of members, except removed ones, that have not reported that they support the cluster level `level`.
    func nodeNamesBelowLevel(_ level: Int) -> [String] {
        view.state.members.filter { (view.heartbeats[$0.id]?.level ?? ClusterLevel.oldest) < level }.map(\.name)
    }

    /// Notes about the next step of an unfinished upgrade. They are not listed among the reasons for the cluster's
    /// health status, because the cluster serves normally.
    func notes() -> [String] {
        guard let map = view.clusterMap, map.level < ClusterLevel.newest else { return [] }
        let outdatedNodes = nodeNamesBelowLevel(ClusterLevel.newest)
        let next =
            outdatedNodes.isEmpty
            ? "all nodes run the new release, so you can run kv upgrade finish"
            : "still on the old release: \(outdatedNodes.joined(separator: ", "))"
        return ["The upgrade to cluster level \(ClusterLevel.newest) is unfinished; \(next)"]
    }
}
