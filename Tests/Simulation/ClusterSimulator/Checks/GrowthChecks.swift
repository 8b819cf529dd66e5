import KVController
import KVDocuments
import KVProtocols

@testable import KVSimulator

/// The controller's state grows from one replica, whose node fails as soon as the status reports the end of the move.
enum GrowthChecks {
    static var all: [Check] {
        [
            Check("controller-growth") {
                for seed: UInt64 in 0..<20 {
                    let time = try SimulatedCluster.run(seed: seed, profile: .embedded, script: grow)
                    try expect(time.violations.isEmpty, "seed \(seed): \(time.violations)")
                }
            }
        ]
    }

    private static func grow(_ cluster: SimulatedCluster) throws {
        let (time, controller) = (cluster.time, cluster.controller)
        func wait(for goal: String, _ isReached: () -> Bool) throws {
            let deadline = time.now + 30_000_000
            while !isReached() {
                try expect(time.now < deadline && time.violations.isEmpty, "seed \(time.seed): no \(goal)")
                time.run(for: 2_000)
            }
        }
        func isSettled() -> Bool { controller.call { $0.health().controllerMoving == nil } == true }

        let single = try ReplicationPolicy(replicas: 1, write: 1, read: 1)
        try wait(for: "policy") { controller.call { try $0.setPolicy(single) } != nil }
        let (first, others) = (cluster.hosts[0], cluster.hosts.dropFirst())
        for host in others { try wait(for: "drain") { controller.call { try $0.drain(host.name) } != nil } }
        try wait(for: "single replica") { controller.map?.system?.everyone.count == 1 && isSettled() }
        cluster.settle()
        for host in others { try wait(for: "undrain") { controller.call { try $0.undrain(host.name) } != nil } }
        try wait(for: "end of the move", isSettled)
        first.crash(losesPower: true, downFor: 600_000_000)
        try wait(for: "successor") { controller.call { $0.health() } != nil }
        first.start()
    }
}
