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
        view.state.members.filter { supportedLevel(of: $0) < level }.map(\.name)
    }

    /// Why a migration must wait; `nil` if it need not.
    ///
    /// A migrated cluster rejects old nodes, so it must not begin while they may be the ones that serve. A node that
    /// has not reported has `failAfterMilliseconds` to do so, and a majority must run the new release.
    var migrationObstacle: String? {
        let timeout: Int = view.settings.failAfterMilliseconds
        let old = view.state.members.filter { view.oldReleaseSeenAt[$0.id].map { view.now - $0 < timeout } ?? false }
        guard old.isEmpty else {
            return
                "a release before 0.6.0 runs on \(old.map(\.name).joined(separator: ", ")). Stop all such nodes, and "
                + "start them with this release"
        }
        let missing: [String] = nodeNamesBelowLevel(ClusterLevel.oldestRunning)
        let hasMajority: Bool = 2 * missing.count < view.state.members.count
        if missing.isEmpty || hasMajority && view.now - view.startedAt >= timeout { return nil }
        return "there is no heartbeat from \(missing.joined(separator: ", ")). Start each node with this release, "
            + "with an empty data directory if its own is lost"
    }

    /// Notes about the next step of an unfinished upgrade. They are not listed among the reasons for the cluster's
    /// health status, because the cluster serves normally.
    func notes() -> [String] {
        guard let map = view.clusterMap, map.level < ClusterLevel.newest else { return [] }
        if view.isMigrating {
            let waiting = "The migration from cluster level \(map.level) is waiting, and no replica moves, because "
            return migrationObstacle.map { [waiting + $0] } ?? []
        }
        let outdatedNodes = nodeNamesBelowLevel(ClusterLevel.newest)
        let next =
            outdatedNodes.isEmpty
            ? "all nodes run the new release, so you can run kv upgrade finish"
            : "still on the old release: \(outdatedNodes.joined(separator: ", "))"
        return ["The upgrade to cluster level \(ClusterLevel.newest) is unfinished; \(next)"]
    }

    private func supportedLevel(of node: NodeRecord) -> Int {
        view.oldReleaseSeenAt[node.id] == nil ? view.heartbeats[node.id]?.level ?? 0 : 0
    }
}
