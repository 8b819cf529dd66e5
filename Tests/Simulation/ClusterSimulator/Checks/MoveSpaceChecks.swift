import KVController
import KVDocuments
import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator
@testable import KVStorage

/// Nodes fail while the other disks may be too full for their replicas.
enum MoveSpaceChecks {
    static var all: [Check] {
        [
            Check("moves-leave-space") { try movesNeverFillADisk(failing: 1, seeds: 60) },
            // Two nodes' replicas never fit on the filled disks, so further seeds get larger ones.
            Check("recoveries-leave-space") { try movesNeverFillADisk(failing: 2, seeds: 120, withLargeDisks: 60) },
        ]
    }

    private static func movesNeverFillADisk(failing count: Int, seeds: UInt64, withLargeDisks extra: UInt64 = 0) throws
    {
        var (waiting, repaired) = (0, 0)
        for seed in 0..<seeds + extra {
            let time = try SimulatedCluster.run(seed: seed, profile: .fullDisks) { cluster in
                guard cluster.hosts.count - count >= 3 else { return }
                let health = try fail(count, of: cluster, addingBytes: seed < seeds ? 0 : 1 << 24)
                if health.waitingForSpace == nil { repaired += 1 } else { waiting += 1 }
            }
            try expect(time.violations.isEmpty, "seed \(seed): \(time.violations)")
        }
        try expect(waiting > 3 && repaired > 3, "\(waiting) seeds wait for space, and \(repaired) do not")
    }

    /// Two failures cost some partitions their quorum, so the operator runs a recovery.
    private static func fail(_ failures: Int, of cluster: SimulatedCluster, addingBytes: Int) throws -> HealthDocument {
        let (time, survivors) = (cluster.time, cluster.hosts.dropFirst(failures))
        let keys = try fillDisks(of: cluster, sparing: failures)
        for host in survivors { host.drive.volume?.capacity += addingBytes }
        for host in cluster.hosts.prefix(failures) { host.crash(downFor: 81_000_000) }
        if failures > 1 {
            time.run(for: 3_000_000)
            // A recovery keeps a partly copied replica regardless of free space, because it may have the newest writes.
            time.run(for: 20_000_000) { !cluster.controller.map!.partitions.contains(where: \.isJoint) }
            for host in cluster.hosts.prefix(failures) { host.drive.isAbandoned = true }
            if cluster.controller.call({ $0.health().verdict }) == .failed {
                try expect(cluster.recover(RecoveryRequest(acceptsLoss: true)) != nil, "seed \(time.seed): no recovery")
            }
        }
        time.run(for: 40_000_000) { survivors.contains { $0.process!.core.disk.rejectsWrites } }
        try expect(!survivors.contains { $0.process!.core.disk.rejectsWrites }, "seed \(time.seed): a disk is full")
        for key in 0..<8 { try put("after\(key)", bytes: 10, in: cluster) }
        for name in keys {
            guard case .value? = try submit(.get(try Key(name)), for: name, in: cluster) else {
                throw CheckFailure(description: "seed \(time.seed): \(name) is not readable")
            }
        }
        let state = cluster.controller.call { $0.snapshot() }!
        let incomplete = state.partitions.filter { $0.state != .ok }.map(\.partition).sorted()
        try expect(
            incomplete == state.health.waitingForSpace?.partitions ?? [],
            "seed \(time.seed): partitions \(incomplete) are incomplete, but the status is \(state.health.reasons)")
        for host in cluster.hosts { host.drive.volume?.capacity += 1 << 24 }
        return state.health
    }

    /// Returns the keys that it has written.
    private static func fillDisks(of cluster: SimulatedCluster, sparing first: Int) throws -> [String] {
        let time = cluster.time
        // With one hash tag, a partition is much larger than the controller's estimate.
        let tag = time.random.pick(["", "{a}"])
        var keys: [String] = []
        while cluster.hosts.allSatisfy({ space(of: $0) > 100_000 }), keys.count < 300 {
            keys.append("\(tag)\(keys.count + 1)")
            try put(keys.last!, bytes: 4_000, in: cluster)
        }
        time.run(for: 3_000_000)
        for host in cluster.hosts.dropFirst(first) {
            let left = 40_000 + time.random.below(keys.count * 4_000 + 1)
            host.drive.volume?.foreignBytes = max(0, space(of: host) - left)
        }
        time.run(for: 3_000_000)
        return keys
    }

    private static func space(of host: NodeHost) -> Int { Int(try! host.process!.storage.statistics().bytesForMoves!) }

    private static func put(_ name: String, bytes: Int, in cluster: SimulatedCluster) throws {
        let write = Operation.put(try Key(name), value: Array(repeating: 1, count: bytes), expiresAt: 0, .none)
        let outcome = try submit(write, for: name, in: cluster)
        guard case .written = outcome else {
            throw CheckFailure(description: "seed \(cluster.time.seed): the write of \(name) got \(outcome as Any)")
        }
    }

    private static func submit(_ operation: Operation, for name: String, in cluster: SimulatedCluster) throws
        -> Outcome?
    {
        let (partition, process) = (try Key(name).partition(of: cluster.scenario.partitions), cluster.hosts[2].process!)
        nonisolated(unsafe) var outcome: Outcome?
        process.put(
            .operation(partition, operation, deadline: process.deadline(after: 5_000_000)) { outcome = $0.outcome })
        cluster.time.run(for: 6_000_000) { outcome != nil }
        return outcome
    }
}
