import KVDocuments
import KVPlacement
import KVProtocols
import Logging

/// Changes the replication policy and the cluster level.
struct ClusterChanges {
    let store: StateStore
    let monitor: NodeMonitor

    private var policyStatus: PolicyStatus { PolicyStatus(view: monitor.view) }

    func setPolicy(_ policy: ReplicationPolicy) throws(ControllerError) {
        try check(policy)
        let configured: ReplicationPolicy = monitor.view.settings.policy
        try store.commit { state, _ in (state.policy, state.overriddenPolicy) = (policy, configured) }
        adoptPolicy()
    }

    func plan(for policy: ReplicationPolicy, space: SpaceBudget) throws(ControllerError) -> PolicyPlanDocument {
        try check(policy)
        return try PolicyForecast.plan(for: policy, monitor.view, space: space)
    }

    private func check(_ policy: ReplicationPolicy) throws(ControllerError) {
        _ = try monitor.view.currentMap()
        guard policy.replicas <= policyStatus.replicaCapacity else {
            throw ControllerError(
                .conflict,
                "Replication factor \(policy.replicas) needs that many "
                    + "\(monitor.view.isolatesZones ? "zones with " : "")nodes that are not draining, but the "
                    + "cluster has \(policyStatus.replicaCapacity). Add nodes first."
            )
        }
    }

    /// Puts the desired replication policy into the cluster map. That waits for a migration, because the policy would
    /// otherwise change the quorums of memberships without quorum sizes, with no move to keep their writes.
    func adoptPolicy() {
        guard let map = store.clusterMap, !monitor.view.isMigrating, map.policy != policyStatus.desiredPolicy else {
            return
        }
        let policy = policyStatus.desiredPolicy
        do {
            try store.commit { _, map in map?.policy = policy }
        } catch {
            store.events.logger.debug("policy change postponed", metadata: ["reason": "\(error)"])
            return
        }
        store.events.log(.policyChanged, .info, "The policy is changing to \(PolicyStatus.describe(policy))")
    }

    /// Raises the map of an old release to `ClusterLevel.oldestRunning`, once no old node can be serving.
    func migrateIfDue() {
        guard monitor.view.isMigrating, UpgradeStatus(view: monitor.view).migrationObstacle == nil else { return }
        do {
            try raiseLevel(to: ClusterLevel.oldestRunning)
        } catch {
            store.events.logger.debug("migration postponed", metadata: ["reason": "\(error)"])
        }
    }

    func finishUpgrade() throws(ControllerError) {
        let map = try monitor.view.currentMap()
        guard map.level < ClusterLevel.newest else { return }
        let outdatedNodes = UpgradeStatus(view: monitor.view).nodeNamesBelowLevel(ClusterLevel.newest)
        guard outdatedNodes.isEmpty else {
            throw ControllerError(
                .conflict,
                "Cannot finish the upgrade: \(outdatedNodes.joined(separator: ", ")) did not report the new release yet. "
                    + "Upgrade each node, or remove it with kv remove NODE if it is permanently down.")
        }
        try raiseLevel(to: ClusterLevel.newest)
    }

    private func raiseLevel(to level: Int) throws(ControllerError) {
        try store.commit { _, map in
            guard var next = map else { return }
            next.level = level
            next.formerPolicy = next.unsizedPolicy
            // Record the current quorum sizes in the memberships now, before a policy change can alter the sizes.
            next.partitions = next.partitions.map { $0.sized(by: next.unsizedPolicy) }
            map = next
        }
        store.events.log(.upgraded, .info, "The upgrade is finished: the cluster level is now \(level)")
        adoptPolicy()
    }
}
