import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulatedStorage
@testable import KVSimulator
@testable import KVStorage

/// Restores a node from an old copy while the controller is down. The first peer that it reaches has missed everything
/// since the copy was made.
///
/// Detection needs a reachable peer with newer state, so this fault runs alone, on a cluster that has converged.
struct RollbackFault {
    private let cluster: SimulatedCluster
    private let time: Timeline

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
    }

    func run() {
        let partition = cluster.scenario.keys[0].partition(of: cluster.scenario.partitions)
        let members = time.random.shuffled(
            cluster.hosts.filter { $0.process?.core.replicas[partition]?.machine.isMember == true })
        guard time.violations.isEmpty else { return }
        let (victim, uninformed) = (members[0], members[1])
        let witnesses = cluster.hosts.filter { $0 !== victim && $0 !== uninformed }
        cluster.controller.crash()
        separate(victim, from: [uninformed])
        let backup = victim.drive.backUp()
        for _ in 0..<time.random.pick([0, 0, 1, 2]) { restart([victim]) }
        // If this node were the leader, no write would reach the victim, whose copy would then lack nothing.
        uninformed.crash(downFor: 600_000_000)
        write(to: partition, on: victim)
        uninformed.start()
        // The peers need this long to save the resulting position.
        time.run(for: 4_000_000)
        if time.random.chance(0.5) { restart(witnesses) }

        time.trace("fault: \(victim.name) is restored")
        victim.crash(downFor: 100_000)
        victim.drive.restore(backup)
        cluster.network.heal()
        separate(victim, from: witnesses)
        while cluster.network.listeners[victim.name] == nil, time.violations.isEmpty { time.run(for: 5_000) }
        time.run(for: 60_000)
        cluster.network.heal()
        requireRejection(of: victim)

        separate(victim, from: witnesses)
        restart([victim])
        requireRejection(of: victim)
        cluster.network.heal()
        cluster.controller.start()
        time.count(.rollbacks)
    }

    private func write(to partition: PartitionID, on host: NodeHost) {
        let before = host.process?.storage.digest(of: partition)
        for _ in 0..<500 where host.process?.storage.digest(of: partition) == before { sendRequest() }
    }

    private func requireRejection(of host: NodeHost) {
        for _ in 0..<10 { sendRequest() }
        if host.process?.endpoint.hasVoted != false { time.fail(.durability, "\(host.name) voted after a rollback") }
        if host.process?.core.cluster.isRolledBack != true {
            time.fail(.durability, "the rollback of \(host.name) was not detected")
        }
    }

    private func sendRequest() {
        cluster.clients.sendRandomRequest(to: time.random.pick(cluster.hosts))
        time.run(for: 90_000)
    }

    private func restart(_ hosts: [NodeHost]) {
        for host in hosts { host.crash(losesPower: time.random.chance(0.5), downFor: 10_000) }
        time.run(for: 1_500_000)
    }

    private func separate(_ host: NodeHost, from others: [NodeHost]) {
        for other in others {
            cluster.network.cut(from: host.name, to: other.name, for: 600_000_000)
            cluster.network.cut(from: other.name, to: host.name, for: 600_000_000)
        }
    }
}
