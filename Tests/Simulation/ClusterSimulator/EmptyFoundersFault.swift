import KVController
import KVProtocols

@testable import KVNode
@testable import KVSimulator

/// Three of five nodes restart without their drives, and with a configuration that lists only themselves, as if the
/// other two had joined later. They must not create a second cluster.
struct EmptyFoundersFault {
    private let cluster: SimulatedCluster
    private let time: Timeline

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
    }

    func run() {
        let (scenario, controller) = (cluster.scenario, cluster.controller)
        let (founders, joined) = (cluster.hosts.prefix(3), cluster.hosts.dropFirst(3))
        time.trace("fault: the founders restart empty")
        controller.settings.nodes = founders.map(\.name)
        let drives: [Drive] = founders.map { $0.exchangeDrive(for: Drive(scenario, host: $0.name, time: time)) }
        // The existing cluster's heartbeats arrive late, and may never reach the first node, or any node.
        let (delay, unreached): (UInt64, Int) = (time.random.below(600_000), time.random.pick([0, 1, 1, 3]))
        controller.settings.allowsBootstrap = unreached < founders.count
        for sender in joined {
            for (index, founder) in founders.enumerated() {
                cluster.network.cut(from: sender.name, to: founder.name, for: index < unreached ? 60_000_000 : delay)
            }
        }
        for _ in 0..<25 {
            time.run(for: 200_000)
            for process in founders.compactMap(\.process) {
                if process.core.cluster.identity.cluster != 0 {
                    time.fail(.invariants, "\(process.name) is in a second cluster")
                }
                process.requireNoWrite(to: scenario.keys[0], partitions: scenario.partitions)
            }
        }
        cluster.network.heal()
        controller.settings.nodes = scenario.names
        for (founder, drive) in zip(founders, drives) { _ = founder.exchangeDrive(for: drive) }
        time.count(.emptyFounders)
    }
}
