import KVController
import KVDocuments
import KVProtocols

@testable import KVNode
@testable import KVSimulator

/// One node recovers the cluster alone, and the other nodes return with their drives. Times are in simulated
/// microseconds.
struct LeftBehindChecks {
    private static let forever: UInt64 = 600_000_000

    static var all: [Check] {
        [
            Check("left-behind") {
                for seed: UInt64 in 0..<12 {
                    let time = try SimulatedCluster.run(seed: seed, profile: .embedded) { try Self($0).run() }
                    try expect(time.violations.isEmpty, "seed \(seed): \(time.violations)")
                }
            }
        ]
    }

    private let cluster: SimulatedCluster
    private let time: Timeline
    private let survivor: NodeHost
    private let dropped: [NodeHost]

    private init(_ cluster: SimulatedCluster) {
        let hosts = cluster.time.random.shuffled(cluster.hosts)
        self.cluster = cluster
        time = cluster.time
        survivor = hosts[0]
        dropped = Array(hosts.dropFirst())
    }

    private func run() throws {
        for host in dropped { host.crash(losesPower: true, downFor: Self.forever) }
        time.run(for: 3_000_000)
        try expect(recover(RecoveryRequest(acceptsLoss: true), on: survivor)?.done == true, "the recovery failed")
        time.run(for: 3_000_000)
        // The survivor's controller would otherwise admit them as new members, before they could do any harm.
        for host in dropped { cluster.network.cut(from: host.name, to: survivor.name, for: Self.forever) }
        for host in dropped {
            host.start()
            time.run(for: 1_500_000)
            try expect(
                host.process?.core.cluster.applicableDropEvidence != nil, "\(host.name) has not learned of the recovery"
            )
        }
        try requireSilence()
        survivor.crash(downFor: Self.forever)
        for host in dropped { host.crash(losesPower: true, downFor: 100_000) }
        try requireSilence()
        let plan = recover(RecoveryRequest(isDryRun: true), on: dropped[0])
        try expect(plan?.incomplete.count == cluster.scenario.partitions, "the plan is \(String(describing: plan))")
        try expect(plan?.leftBehind?.sorted() == dropped.map(\.name).sorted(), "the plan does not name them")
        cluster.network.heal()
        survivor.start()
    }

    private func requireSilence() throws {
        for _ in 0..<15 {
            time.run(for: 300_000)
            for process in dropped.compactMap(\.process) {
                for key in cluster.scenario.keys {
                    process.requireNoWrite(to: key, partitions: cluster.scenario.partitions)
                }
            }
        }
        try expect(
            dropped.allSatisfy { $0.process?.core.cluster.applicableDropEvidence != nil }, "a node has forgotten it")
    }

    private func recover(_ request: RecoveryRequest, on node: NodeHost) -> RecoveryDocument? {
        guard let host = cluster.controller[node.name], host.call({ try $0.beginRecovery(request) }) != nil else {
            return nil
        }
        host.isRecovering = true
        defer { host.isRecovering = false }
        while time.violations.isEmpty {
            time.run(for: 20_000)
            guard let result = host.call({ Optional.some(try $0.pollRecovery()) }) else { return nil }
            if let result { return result }
        }
        return nil
    }
}
