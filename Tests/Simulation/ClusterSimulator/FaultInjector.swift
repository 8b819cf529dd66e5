import KVController
import KVProtocols
import KVRedisCommands
import KVReplication
import Synchronization

@testable import KVNode
@testable import KVSimulatedStorage
@testable import KVSimulator

/// Injects faults within the fault model: at most one node of a run loses or corrupts its data.
final class FaultInjector {
    private(set) var isActive = true
    private(set) var draining: NodeHost?
    let embedded: ControllerFaults
    private unowned let cluster: SimulatedCluster
    private let time: Timeline
    private var corruptHost: NodeHost?
    /// Processes that need a restart because a sync fails.
    private var doomed: [NodeProcess] = []

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
        embedded = ControllerFaults(cluster)
    }

    func start() {
        time.isInjectingFaults = true
        after(time.random.below(2 * cluster.scenario.faultInterval)) { [self] in
            let (fault, host) = (time.random.pick(cluster.scenario.faults), pickHost())
            if !host.isLost, inject(fault, at: host) {
                time.count(fault)
                time.trace("fault: \(fault) at \(host.name)")
            }
            start()
        }
    }

    /// Ends all temporary faults.
    func stop() {
        (isActive, cluster.clients.afterNextWrite) = (false, nil)
        time.isInjectingFaults = false
        cluster.controller.beforeNextCommit = nil
        cluster.network.heal()
        cluster.controller.setDiskFull(false)
        cluster.controller.start()
        for host in cluster.hosts {
            host.drive.faults = Drive.Faults()
            if doomed.contains(where: { $0 === host.process }) { host.crash(downFor: 0) }
            host.start()
        }
    }

    private func pickHost() -> NodeHost {
        let host = time.random.pick(cluster.hosts)
        guard cluster.scenario.redis != nil, time.random.chance(cluster.scenario.profile == .redis ? 0.3 : 0.7) else {
            return host
        }
        let partition = RedisScenario.layout.rootKey.partition(of: cluster.scenario.partitions)
        return cluster.hosts.first { $0.process?.core.replicas[partition]?.machine.isLeading == true } ?? host
    }

    private func after(_ delay: UInt64, _ action: @escaping () -> Void) {
        time.after(delay) { [self] in if isActive { action() } }
    }

    /// Returns `false` if the fault is not possible now.
    private func inject(_ fault: ClusterFault, at host: NodeHost) -> Bool {
        let duration = time.duration(20, 400, 1_500, 3_000)
        let (end, network, controller) = (time.now + duration, cluster.network, cluster.controller)
        let others = cluster.scenario.names.filter { $0 != host.name }
        switch fault {
        case .crash: host.crash(downFor: duration)
        case .zoneOutage:
            let zone: String = cluster.scenario.zone(of: host.name)
            for sibling in cluster.hosts where cluster.scenario.zone(of: sibling.name) == zone {
                sibling.crash(losesPower: true, downFor: duration + 1_500_000)
            }
        case .crashLoop: crashRepeatedly(host)
        case .powerCut: host.crash(losesPower: true, downFor: duration)
        case .blackout: cluster.clients.afterNextWrite = blackOut
        case .gracefulRestart: host.restartGracefully(downFor: duration)
        case .plannedRestart:
            guard cluster.isFullyConnected else { return false }
            host.restartGracefully(downFor: time.duration(20, 400))
        case .foreignFile:
            // Another process takes all or nearly all of the free space, once, on this node or on every node.
            let left = time.random.pick([0, 0, 8, 64]) * SpaceScenario.unit
            for victim in time.random.chance(0.5) ? [host] : cluster.hosts { victim.drive.fill(leaving: left) }
        case .oneWayPartition: network.cut(from: host.name, to: time.random.pick(others), for: 2 * duration)
        case .isolation:
            for other in others + (time.random.chance(0.5) ? [ControllerHost.name] : []) {
                network.cut(from: host.name, to: other, for: duration)
                network.cut(from: other, to: host.name, for: duration)
            }
        case .linkReset:
            for _ in 0..<4 { cluster.clients.sendRandomRequest(to: host) }
            for _ in 0..<3 { after(2 * network.latency()) { host.process?.endpoint.resetConnection() } }
        case .controllerCrash:
            controller.crash()
            after(duration, controller.start)
        case .controllerDiskFull:
            controller.setDiskFull(true)
            after(duration) { controller.setDiskFull(false) }
        case .controllerUnreachable:
            let ends = time.random.shuffled([host.name, ControllerHost.name])
            network.cut(from: ends[0], to: ends[1], for: duration)
        case .activeCrash:
            return embedded.activeHost.map {
                inject(time.random.pick([.crash, .powerCut, .gracefulRestart, .isolation]), at: $0)
            } ?? false
        case .controllerLoss: return embedded.activeHost.map { inject(.nodeLoss, at: $0) } ?? false
        case .interruptedCommit: return embedded.interruptCommit()
        case .stalledCommit: return embedded.stallCommit()
        case .retirement: return controller.callSeparate { try $0.retire() } != nil
        case .recovery: return embedded.recover(on: controller[host.name])
        case .nodeLoss, .wipe:
            guard corruptHost == nil, fault == .wipe || spareNodes > 0, host !== draining else { return false }
            corruptHost = host
            if fault == .wipe { host.wipe(downFor: duration) } else { host.lose() }
        case .policyChange: return cluster.changePolicy()
        case .drain: return toggleDrain(host)
        case .slowReads: host.drive.faults.slowReads = end + duration
        case .hungReads: host.drive.faults.hungReads = end
        case .slowWrites: host.drive.faults.slowWrites = end
        case .hungWrites: host.drive.faults.hungWrites = end
        case .fullDisk:
            host.drive.faults.fullBackend = end
            if time.random.chance(0.5) { host.drive.faults.fullJournal = end }
        case .failedSync:
            guard let process = host.process else { return false }
            host.drive.disk.state.withLock { $0.failsNextSync = true }
            after(duration) { if process.isAlive { host.crash(downFor: 0) } }
            doomed.append(process)
        case .garbledRecord, .droppedRecord, .revertedRecord:
            let victim = corruptHost ?? host
            let hasOwnKeys: Bool = cluster.scenario.redis != nil || cluster.scenario.profile == .moments
            let keys = hasOwnKeys ? victim.drive.keys : cluster.scenario.keys
            guard !keys.isEmpty, corrupt(time.random.pick(keys), on: victim, fault) else { return false }
            corruptHost = victim
        }
        return true
    }

    /// A revert can bring a record back into a dropped replica. The node never serves or repairs it there, and wipes it
    /// when it rejoins, so garbling it would leave corruption that no rule removes.
    private func corrupt(_ key: Key, on victim: NodeHost, _ fault: ClusterFault) -> Bool {
        if fault == .garbledRecord, let map = cluster.controller.map, let node = map.node(named: victim.name),
            !map.partitions[Int(key.partition(of: map.partitions.count).rawValue)].contains(node.id)
        {
            return false
        }
        return victim.drive.corrupt(key, fault)
    }

    private var spareNodes: Int { cluster.hosts.count { !$0.isLost && $0 !== draining } - 3 }

    private func toggleDrain(_ host: NodeHost) -> Bool {
        if let name = draining?.name {
            if cluster.controller.call({ try $0.undrain(name) }) != nil { draining = nil }
            return false
        }
        guard spareNodes > 0, host !== corruptHost, cluster.controller.call({ try $0.drain(host.name) }) != nil else {
            return false
        }
        draining = host
        return true
    }

    private func blackOut() {
        for host in cluster.hosts { host.crash(losesPower: true, downFor: time.duration(20, 400)) }
        cluster.controller.crash()
        after(time.duration(20, 1_000), cluster.controller.start)
    }

    /// The other nodes are slow, so their responses to one process reach its successor.
    private func crashRepeatedly(_ host: NodeHost) {
        for other in cluster.hosts where other !== host { other.drive.faults.slowWrites = time.now + 1_000_000 }
        for round in 0..<3 as Range<UInt64> {
            after(round * 250_000) { host.crash(downFor: 2_000) }
            after(round * 250_000 + 5_000) { [self] in
                for _ in 0..<3 { cluster.clients.sendRandomRequest(to: host) }
            }
        }
    }
}
