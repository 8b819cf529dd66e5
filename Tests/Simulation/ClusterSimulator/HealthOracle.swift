import KVDocuments
import KVProtocols

@testable import KVController
@testable import KVSimulator

/// Checks after the controller's ticks that the health status is not `ok` while a member is down. It draws no random
/// numbers and sends nothing. `OutageFault` checks the rest of the reported health.
final class HealthOracle {
    /// `fail_after_ms`, and the time for peers to notice a power cut.
    private static let settling: UInt64 = 2_500_000
    /// The controller does not count its own pauses as missed heartbeats.
    private static let pause: UInt64 = 900_000

    private unowned let cluster: SimulatedCluster
    private var judge: (core: ObjectIdentifier, since: UInt64, lastTick: UInt64)?

    init(_ cluster: SimulatedCluster) { self.cluster = cluster }

    func check(_ core: ControllerCore) {
        let now = cluster.time.now
        guard !core.isRetired, let map = core.clusterMap else { return }
        let isSteady = judge.map { $0.core == ObjectIdentifier(core) && now - $0.lastTick < Self.pause } ?? false
        let since = isSteady ? judge!.since : now
        judge = (ObjectIdentifier(core), since, now)
        let down = cluster.hosts.first { host in
            host.process == nil && map.node(named: host.name) != nil
                && now - max(since, cluster.controller.lastHeartbeats[host.name] ?? 0) > Self.settling
        }
        guard let down else { return }
        cluster.time.count(.judgedVerdicts)
        if core.health().verdict == .ok { cluster.time.fail(.health, "the verdict is ok, but \(down.name) is down") }
    }
}
