import KVController
import KVDocuments
import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator

/// Faults and operator commands that target the embedded controller.
final class ControllerFaults {
    private unowned let cluster: SimulatedCluster
    private let controller: ControllerHost
    private let time: Timeline
    private var hasTriedRecovery = false
    private var neededSince: UInt64?

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        controller = cluster.controller
        time = cluster.time
    }

    var activeHost: NodeHost? { cluster.hosts.first { $0.name == controller.leader?.process.name } }

    /// The controller loses its peers just as it writes, so that it cannot know the outcome.
    func interruptCommit() -> Bool {
        interceptCommit { [self] host in
            let (name, isDelivered) = (host.process.name, time.random.chance(0.4))
            for other in cluster.scenario.names where other != name {
                if !isDelivered { cluster.network.cut(from: name, to: other, for: 2_000_000) }
                cluster.network.cut(from: other, to: name, for: 2_000_000)
            }
        }
    }

    /// The controller's thread pauses before a write, while its node loses the leadership and wins it back.
    func stallCommit() -> Bool {
        interceptCommit { [self] host in
            let epoch = controller.map?.epoch
            resign(host)
            restartFollower(besides: host)
            time.run(for: 1_500_000) { controller.map?.epoch != epoch }
            for _ in 0..<6 where host.status.term == nil {
                controller.leader.map(resign)
                time.run(for: 300_000) { host.status.term != nil }
            }
        }
    }

    /// Runs `kv recover` on the node, whether or not a controller is active elsewhere.
    func recover(on host: EmbeddedHost?, acceptsLoss: Bool = false) -> Bool {
        guard let host, !controller.embedded.contains(where: \.isRecovering),
            host.call({ try $0.beginRecovery(RecoveryRequest(acceptsLoss: acceptsLoss)) }) != nil
        else { return false }
        (host.isRecovering, hasTriedRecovery) = (true, true)
        poll(host)
        return true
    }

    /// The operator's actions after the faults. Only a lost majority or an earlier recovery justifies a recovery.
    func finishCommands(draining: NodeHost?) {
        if controller.map?.system == nil { controller.call { try $0.retire() } }
        // A command with an unknown outcome may have taken effect.
        for node in controller.map?.nodes ?? [] where node.isDraining != (node.name == draining?.name) {
            guard !cluster.hosts.contains(where: { $0.isLost && $0.name == node.name }) else { continue }
            controller.call { try node.isDraining ? $0.undrain(node.name) : $0.drain(node.name) }
        }
        guard hasTriedRecovery || cluster.scenario.faults.contains(.controllerLoss),
            controller.call({ $0.health().recoveryNeeded }) ?? true
        else { return neededSince = nil }
        let since = neededSince ?? time.now
        neededSince = controller.embedded.contains(where: \.isRecovering) ? nil : since
        if time.now > since + 3_000_000 {
            _ = recover(on: controller.leader ?? controller.embedded.last, acceptsLoss: true)
        }
    }

    private func poll(_ host: EmbeddedHost) {
        host.process.after(20_000) { [self] in
            guard !host.isBusy else { return poll(host) }
            let isDone = host.call { try $0.pollRecovery() != nil }
            guard isDone != false else { return poll(host) }
            host.isRecovering = false
            if isDone == true { time.count(.recoveries) }
        }
    }

    private func interceptCommit(_ action: @escaping (EmbeddedHost) -> Void) -> Bool {
        guard let leader = controller.leader else { return false }
        controller.beforeNextCommit = action
        restartFollower(besides: leader)
        return true
    }

    /// A new boot counter makes the controller commit a map.
    private func restartFollower(besides host: EmbeddedHost) {
        time.random.pick(cluster.hosts.filter { $0.name != host.process.name }).crash(downFor: 1_000)
    }

    private func resign(_ host: EmbeddedHost) {
        host.process.put(.perform { $0?.systemReplica.handleBroadcast(.resign) })
    }
}
