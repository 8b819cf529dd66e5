import KVProtocols
import KVReplication
import KVTestSupport

@testable import KVNode

/// A member that sends false data can corrupt the store, so these runs check only that no process traps, and that every
/// counter can still grow after a recovery.
enum ExtremeMessageChecks {
    static var all: [Check] { [Check("extreme-messages", noMessageTrapsOrExhaustsACounter)] }

    private static func noMessageTrapsOrExhaustsACounter() throws {
        for seed in TestRun.extremeSeeds ?? 0...23 {
            let profile: ClusterProfile = [.recovery, .redisFailovers, .takeovers, .membership][Int(seed % 4)]
            try SimulatedCluster.run(seed: seed, tamperingWith: profile) { cluster, tamperer in
                try expect(tamperer.changed > 0, "seed \(seed) changed no message")
                let ballots = cluster.hosts.compactMap(\.process).flatMap { process in
                    cluster.scenario.partitionIDs.compactMap {
                        process.core.replicas[$0]?.machine.state.promised.counter
                    }
                }
                let highest = ballots.reduce(cluster.controller.map?.epoch ?? 0, max)
                try expect(
                    highest < CounterRange.plausibleLimit + 1 << 42, "seed \(seed) raised a counter to \(highest)")
            }
        }
    }
}
