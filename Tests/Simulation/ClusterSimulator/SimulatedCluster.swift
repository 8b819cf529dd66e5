import KVController
import KVDocuments
import KVProtocols
import KVReplication
import Synchronization

@testable import KVNode
@testable import KVSimulatedStorage
@testable import KVSimulator
@testable import KVStorage

/// One run: the cluster forms, serves clients under faults, and must then recover.
final class SimulatedCluster {
    private static let recoveryEvents = 100_000

    let time: Timeline
    let scenario: Scenario
    let network: Network
    let controller: ControllerHost
    let hosts: [NodeHost]
    let clients: Clients

    private init(_ profile: ClusterProfile, time: Timeline) {
        let scenario = Scenario(profile, seed: time.seed, random: &time.random)
        let (network, controller) = (
            Network(time, latency: scenario.networkLatency), ControllerHost(scenario, time: time)
        )
        self.time = time
        self.scenario = scenario
        self.network = network
        self.controller = controller
        hosts = scenario.names.map {
            NodeHost($0, scenario: scenario, controller: controller, network: network, time: time)
        }
        clients = Clients(scenario, hosts: hosts, time: time)
    }

    static func run(seed: UInt64, profile: ClusterProfile, isTracing: Bool = false) -> Timeline {
        let time = Timeline(seed: seed, isTracing: isTracing)
        SimulatedCluster(profile, time: time).run(profile)
        return time
    }

    /// Runs a script in place of random clients and faults. The cluster is healthy before it, and must be after it.
    static func run(
        seed: UInt64, profile: ClusterProfile = .crashes, bandwidth: UInt64? = nil,
        script: (SimulatedCluster) throws -> Void
    ) rethrows -> Timeline {
        let cluster = SimulatedCluster(profile, time: Timeline(seed: seed, isTracing: false))
        if let bandwidth { cluster.network.bandwidth = bandwidth }
        cluster.controller.start()
        for host in cluster.hosts { host.start() }
        cluster.require { cluster.problem(draining: nil) }
        try script(cluster)
        cluster.require { cluster.problem(draining: nil) }
        for host in cluster.hosts { host.lose() }
        cluster.time.end()
        return cluster.time
    }

    /// Tampers with messages during the faults, and then runs a recovery if the profile has control ports.
    static func run(
        seed: UInt64, tamperingWith profile: ClusterProfile, check: (SimulatedCluster, MessageMutator) throws -> Void
    ) rethrows {
        let cluster = SimulatedCluster(profile, time: Timeline(seed: seed, isTracing: false))
        let (time, tamperer) = (cluster.time, MessageMutator(seed: seed, controller: cluster.controller))
        cluster.controller.start()
        for host in cluster.hosts { host.start() }
        cluster.require { cluster.problem(draining: nil) }
        (cluster.network.tamperer, time.ignoresViolations) = (tamperer, true)
        let injector = cluster.runFaults(with: nil)
        cluster.network.tamperer = nil
        _ = injector.embedded.recover(on: cluster.controller.embedded.first, acceptsLoss: true)
        time.run(for: 5_000_000)
        try check(cluster, tamperer)
        for host in cluster.hosts { host.lose() }
        time.end()
    }

    private func runFaults(with redis: RedisClients?) -> FaultInjector {
        let injector = FaultInjector(self)
        injector.start()
        redis?.start()
        time.every(90_000) { [self] in
            guard injector.isActive, redis == nil, scenario.profile != .moments else { return }
            for _ in 0..<time.random.pick([1, 1, 2, 5]) {
                time.after(time.random.below(4 * scenario.networkLatency)) { [self] in
                    clients.sendRandomRequest(to: time.random.pick(hosts))
                }
            }
        }
        time.run(for: Scenario.faultPhase)
        time.trace("faults end")
        injector.stop()
        return injector
    }

    private func run(_ profile: ClusterProfile) {
        time.trace("\(scenario)")
        controller.afterTick = HealthOracle(self).check
        let upgrade = scenario.oldRelease.map { _ in StopAllMigration(self) }
        controller.start()
        for host in hosts { host.start() }
        // The founder first waits for an existing cluster, and the faults should hit the steps after that wait.
        if scenario.profile == .founding { time.run(for: 2_200_000) } else { require { problem(draining: nil) } }

        let redis = scenario.redis.map { _ in RedisClients(self) }
        redis?.backlog?.fill()
        let filler = scenario.space.map { DiskFiller(self, space: $0) }
        filler?.start()
        let watchers = profile == .watches ? HubWatchers(self) : nil
        let moments = profile == .moments ? MomentClients(self) : nil
        moments?.start()
        upgrade?.start()
        let injector = runFaults(with: redis)
        if scenario.space?.hasLargeValues == false { redis?.backlog?.drain(on: hosts) }
        filler?.check()
        require {
            followAdvice()
            if scenario.profile.hasControlPorts { injector.embedded.finishCommands(draining: injector.draining) }
            if scenario.profile.hasControlPorts, controller.map?.system == nil { return "there is no system partition" }
            return missingResponse ?? redis?.unfinishedWork ?? filler?.missingReserve ?? upgrade?.problem()
                ?? problem(draining: injector.draining)
        }
        if let redis, time.violations.isEmpty {
            redis.check()
            require { redis.garbage ?? problem(draining: injector.draining) }
        }
        if let moments {
            require(moments.problem)
            moments.check()
            require { problem(draining: injector.draining) }
        }
        if time.violations.isEmpty, let fault = finalFault(of: profile) {
            fault()
            require { missingResponse ?? problem(draining: nil) }
        }
        // A leader remembers a peer's full disk for a second.
        if filler != nil { settle() }
        probe()
        if let watchers { require { watchers.problem } }
        if time.violations.isEmpty, profile == .policies || time.random.chance(0.25) {
            if profile == .policies { controller.call { try $0.setPolicy(scenario.policy) } }
            settle()
            OutageFault(self).run()
            require { missingResponse ?? problem(draining: nil) }
            probe()
        }
        if scenario.hasSlowDisks { time.count(.slowRecoveries) }
        clients.checkHistory(proposedValues: network.proposedValues)
        for host in hosts { host.lose() }
        time.end()
    }

    private func probe() {
        for isWriting in [false, true] {
            clients.probe(writing: isWriting)
            require { missingResponse }
        }
    }

    /// Returns `false` if the controller is down.
    @discardableResult
    func changePolicy() -> Bool {
        let policy = time.random.pick(Scenario.policies.filter { $0.replicas <= hosts.count })
        return controller.call { try $0.setPolicy(policy) } != nil
    }

    /// Runs `kv recover` to completion. `nil` if the controller rejects it.
    func recover(_ request: RecoveryRequest) -> RecoveryDocument? {
        guard controller.call({ try $0.beginRecovery(request) }) != nil else { return nil }
        while time.violations.isEmpty {
            time.run(for: 50_000)
            guard let result = controller.call({ try $0.pollRecovery() }) else { return nil }
            if let result { return result }
        }
        return nil
    }

    /// Runs until the cluster has converged, and the controller has since received a heartbeat from every process.
    func settle() {
        require { missingResponse ?? problem(draining: nil) }
        time.run(for: 1_000_000)
    }

    /// A fault that runs alone, on a cluster that has converged.
    private func finalFault(of profile: ClusterProfile) -> (() -> Void)? {
        switch profile {
        case .rollback: RollbackFault(self).run
        case .copies, .embeddedCopies: CopyFault(self).run
        case .emptyFounders: EmptyFoundersFault(self).run
        case .partial, .embeddedPartial: PartialFault(self).run
        default: nil
        }
    }

    /// Runs until there is no problem, which must take a bounded number of events.
    private func require(_ problem: () -> String?) {
        let limit = time.events + Self.recoveryEvents
        while time.violations.isEmpty {
            time.run(for: 200_000)
            guard let text = problem() else { return }
            time.trace("waiting: \(text)")
            if time.events > limit { time.fail(.liveness, text) }
        }
    }

    /// The only operator intervention.
    private func followAdvice() {
        for host in hosts where host.process?.core.cluster.applicableDropEvidence?.wasServing == true {
            host.wipe(downFor: 0)
        }
        for host in hosts where host.isLost && controller.map?.nodes.contains(where: { $0.name == host.name }) == true {
            controller.call { try $0.remove(host.name) }
        }
    }

    /// Whether a rolling restart may continue with the next node.
    var isFullyConnected: Bool {
        let cores = hosts.compactMap(\.process?.core)
        return cores.count == hosts.count
            && cores.allSatisfy {
                !$0.shutdown.hasBegun && $0.peers.connected.count == hosts.count - 1 && $0.peers.stoppingNodes.isEmpty
            }
            && scenario.partitionIDs.allSatisfy { partition in
                cores.contains {
                    $0.replicas[partition].map { $0.machine.isSynced && $0.machine.lagging.isEmpty } == true
                }
            }
    }

    private var missingResponse: String? { clients.overdue.first.map { "#\($0) got no response" } }

    /// Why the cluster has not converged.
    private func problem(draining: NodeHost?) -> String? {
        guard let map = controller.map else { return "there is no map" }
        let processes = hosts.compactMap(\.process)
        guard processes.count == hosts.count(where: { !$0.isLost }) else { return "a node is down" }
        for process in processes {
            let core = process.core
            if core.cluster.map?.epoch != map.epoch { return "\(process.name) has an old map" }
            if core.cluster.isRolledBack { return "\(process.name) is rolled back" }
            if core.shutdown.hasBegun { return "\(process.name) is stopping" }
            if core.peers.connected.count != processes.count - 1 { return "\(process.name) lacks a link" }
            if process.storage.view.overlayEntryCount > 0 { return "\(process.name) has unflushed writes" }
            if process.drive.backend.state.withLock({ !$0.corrupt.isEmpty }) { return "\(process.name) is corrupt" }
            if process === draining?.process, map.partitions.contains(where: { $0.contains(core.cluster.me) }) {
                return "\(process.name) is not drained"
            }
        }
        for (partition, membership) in zip(scenario.partitionIDs, map.partitions) {
            if let text = problem(in: partition, membership, processes) { return "partition \(partition) \(text)" }
        }
        if map.system != nil, let text = problem(inSystem: map, processes) {
            return "the system partition \(text)"
        }
        guard let health = controller.call({ $0.health() }) else { return "the controller is down" }
        return health.verdict == .ok ? nil : "the health is \(health.verdict): \(health.reasons)"
    }

    private func problem(inSystem map: ClusterMap, _ processes: [NodeProcess]) -> String? {
        guard let system = map.system, map.seed == nil else { return "has no state" }
        if controller.embedded.contains(where: \.isRecovering) { return "is being recovered" }
        let eligible = map.nodes.filter { !$0.isDraining && $0.controlAddress != nil }.map(\.id)
        guard !system.isJoint, system.members.allSatisfy(eligible.contains),
            system.members.count == [5, 3, 1].first(where: { $0 <= eligible.count })
        else { return "has the replicas \(TraceFormat.text(system))" }
        let leaders = processes.compactMap(\.core.systemReplica.leadership)
        return leaders.count == 1 && leaders[0].synced && leaders[0].lagging.isEmpty ? nil : "is not in sync"
    }

    private func problem(in partition: PartitionID, _ membership: Membership, _ processes: [NodeProcess]) -> String? {
        func records(_ process: NodeProcess) -> [Key: Record] {
            process.drive.backend.state.withLock { $0.content.records[partition] ?? [:] }
        }
        let members = processes.filter { membership.contains($0.core.cluster.me) }
        guard let policy = controller.map?.policy, !membership.isJoint, members.count == policy.replicas,
            membership.quorum == (controller.map?.level == ClusterLevel.oldestStored ? nil : policy.quorum)
        else { return "has the replicas \(TraceFormat.text(membership))" }
        guard let leader = members.first(where: { $0.core.replicas[partition]?.machine.isSynced == true }) else {
            return "has no leader whose followers are in sync"
        }
        let expected = records(leader)
        if expected.values.contains(where: \.isTombstone) { return "has tombstones" }
        // Deduplication records last a day.
        let soon = 1...time.wallMilliseconds + 3_600_000
        if expected.values.contains(where: { soon.contains($0.expiresAt) }) { return "has keys that must expire" }
        for process in processes {
            let isMember = membership.contains(process.core.cluster.me)
            // Records that corruption brings back outside of a replica are never read.
            guard isMember || !process.drive.wasCorrupted else { continue }
            if records(process) != (isMember ? expected : [:]) { return "has wrong records on \(process.name)" }
        }
        return nil
    }
}
