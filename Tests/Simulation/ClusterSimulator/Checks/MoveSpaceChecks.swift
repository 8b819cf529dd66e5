import KVController
import KVDocuments
import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator
@testable import KVStorage

/// A node fails while the other disks may be too full for its replicas.
enum MoveSpaceChecks {
    static var all: [Check] { [Check("moves-leave-space", movesNeverFillADisk)] }

    private static func movesNeverFillADisk() throws {
        var (waiting, repaired) = (0, 0)
        for seed: UInt64 in 0..<60 {
            let time = try SimulatedCluster.run(seed: seed, profile: .fullDisks) { cluster in
                guard cluster.hosts.count > 3 else { return }
                if try failNode(of: cluster).waitingForSpace == nil { repaired += 1 } else { waiting += 1 }
            }
            try expect(time.violations.isEmpty, "seed \(seed): \(time.violations)")
        }
        try expect(waiting > 3 && repaired > 3, "\(waiting) seeds wait for space, and \(repaired) do not")
    }

    private static func failNode(of cluster: SimulatedCluster) throws -> HealthDocument {
        let (time, survivors) = (cluster.time, cluster.hosts.dropFirst())
        // With one hash tag, a partition is much larger than the controller's estimate.
        let tag = time.random.pick(["", "{a}"])
        var count = 0
        while cluster.hosts.allSatisfy({ space(of: $0) > 100_000 }), count < 300 {
            count += 1
            try put("\(tag)\(count)", bytes: 4_000, in: cluster)
        }
        time.run(for: 3_000_000)
        for host in survivors {
            let left = 40_000 + time.random.below(count * 4_000 + 1)
            host.drive.volume?.foreignBytes = max(0, space(of: host) - left)
        }
        time.run(for: 3_000_000)
        cluster.hosts[0].crash(downFor: 41_000_000)
        time.run(for: 40_000_000) { survivors.contains { $0.process!.core.disk.refusesWrites } }
        try expect(!survivors.contains { $0.process!.core.disk.refusesWrites }, "seed \(time.seed): a disk is full")
        for key in 0..<8 { try put("after\(key)", bytes: 10, in: cluster) }
        let state = cluster.controller.call { $0.snapshot() }!
        let incomplete = state.partitions.filter { $0.state != .ok }.map(\.partition).sorted()
        try expect(
            incomplete == state.health.waitingForSpace?.partitions ?? [],
            "seed \(time.seed): partitions \(incomplete) are incomplete, but the status is \(state.health.reasons)")
        for host in survivors { host.drive.volume?.foreignBytes = 0 }
        return state.health
    }

    private static func space(of host: NodeHost) -> Int { Int(try! host.process!.storage.statistics().bytesForMoves!) }

    private static func put(_ name: String, bytes: Int, in cluster: SimulatedCluster) throws {
        let (key, process) = (try Key(name), cluster.hosts[1].process!)
        let write = Operation.put(key, value: Array(repeating: 1, count: bytes), expiresAt: 0, .none)
        nonisolated(unsafe) var outcome: Outcome?
        process.put(
            .operation(
                key.partition(of: cluster.scenario.partitions), write, deadline: process.deadline(after: 5_000_000)
            ) {
                outcome = $0.outcome
            })
        cluster.time.run(for: 6_000_000) { outcome != nil }
        guard case .written = outcome else {
            throw CheckFailure(description: "seed \(cluster.time.seed): the write of \(name) got \(outcome as Any)")
        }
    }
}
