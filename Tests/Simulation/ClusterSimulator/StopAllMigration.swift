import KVProtocols

@testable import KVController
@testable import KVSimulator

/// An operator who stops the processes of an `OldRelease` during the faults, and starts them with this release.
///
/// The operator makes the mistakes that the startup probe, which is not simulated, can miss: a separate controller may
/// be upgraded long before the nodes, and one node long after them.
final class StopAllMigration {
    private unowned let cluster: SimulatedCluster
    private let time: Timeline
    private var hasRestoredPolicy = false

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
        cluster.controller.onNewMap = { [self] in check($0, then: $1) }
    }

    /// Why the migration is unfinished. Ask only after the faults.
    func problem() -> String? {
        if let host = cluster.hosts.first(where: { $0.oldRelease != nil }) { return "\(host.name) is not upgraded" }
        guard let level: Int = cluster.controller.map?.level, level >= ClusterLevel.oldestRunning else {
            return "the migration is unfinished"
        }
        if level < ClusterLevel.newest {
            cluster.controller.call { try $0.finishUpgrade() }
            return "the upgrade is being finalized"
        }
        if !hasRestoredPolicy, cluster.scenario.migratesToAnotherPolicy {
            hasRestoredPolicy = cluster.controller.call { try $0.setPolicy(cluster.scenario.policy) } != nil
            return "the policy is being restored"
        }
        return nil
    }

    func start() {
        let isSeparate: Bool = cluster.scenario.hasSeparateController
        // An embedded controller needs an election first, and should still migrate during the faults.
        let begin: UInt64 = isSeparate ? time.duration(300, 1_500) : time.duration(100)
        let stop: UInt64 = begin + (isSeparate && time.random.chance(0.3) ? time.duration(1_000, 2_000) : 0)
        let forgotten: NodeHost? = time.random.chance(0.6) ? time.random.pick(cluster.hosts) : nil
        if isSeparate { time.after(begin, upgradeController) }
        for host in cluster.hosts {
            time.after(stop + (host === forgotten ? time.duration(1_000, 4_000) : 0)) { [self] in upgrade(host) }
        }
        if time.random.chance(0.5) { time.after(stop, keepFinalizing) }
    }

    private func upgradeController() {
        time.trace("the controller is upgraded")
        cluster.controller.upgrade()
        if cluster.scenario.migratesToAnotherPolicy {
            cluster.controller.settings.policy = try! ReplicationPolicy(replicas: 3, write: 3, read: 1)
        }
        time.after(time.duration(20, 400), cluster.controller.start)
    }

    private func upgrade(_ host: NodeHost) {
        time.trace("\(host.name) is upgraded")
        host.oldRelease = nil
        host.crash(losesPower: time.random.chance(0.3), downFor: time.duration(20, 400, 1_500))
    }

    /// `kv upgrade finish` must not end the migration's wait for a node.
    private func keepFinalizing() {
        guard cluster.controller.map?.level != ClusterLevel.newest else { return }
        time.after(time.duration(200, 700), keepFinalizing)
        let hasFinalized: Bool? = cluster.controller.call { core in
            // The controller of an `OldRelease` works at the newest level.
            guard core.view.clusterMap?.level != ClusterLevel.newest else { return false }
            try core.finishUpgrade()
            return true
        }
        if hasFinalized == nil { time.count(.rejectedFinalizations) }
        guard hasFinalized == true, let name = cluster.controller.map.flatMap({ oldMembers(of: $0).first }) else {
            return
        }
        time.fail(.invariants, "the upgrade was finalized without \(name)")
    }

    private func oldMembers(of map: ClusterMap) -> [String] {
        cluster.hosts.filter { $0.oldRelease != nil && map.node(named: $0.name) != nil }.map(\.name)
    }

    private func check(_ previous: ClusterMap, then next: ClusterMap) {
        if previous.partitions.contains(where: { !$0.isSized }), next.unsizedPolicy != previous.unsizedPolicy {
            time.fail(.durability, "the quorums of memberships without quorum sizes changed without a move")
        }
        guard next.level > previous.level else { return }
        if time.isInjectingFaults { time.count(.finalizationsUnderFaults) }
        if 2 * oldMembers(of: next).count >= next.nodes.count {
            time.fail(.liveness, "the migration locks out \(oldMembers(of: next)), which are serving")
        }
    }
}
