import KVOperations
import KVProtocols
import KVReplication
import Synchronization

@testable import KVNode
@testable import KVSimulator

/// Transactions that take several election timeouts to cross a link of 10 Mbit/s. Times are in simulated microseconds.
struct SlowLinkChecks {
    private static let bandwidth: UInt64 = 1_250_000
    private static let bytes = 3_000_000
    private static let transferTime = UInt64(bytes) * 1_000_000 / bandwidth
    private static let partition = PartitionID(0)
    /// Large messages, and a burst of small ones.
    private static let valueCounts = [6, 150]

    static var all: [Check] {
        [
            Check("slow-link-failover") { try valueCounts.forEach(Self().aPartitionRecoversAfterItsLeaderCrashes) },
            Check("slow-link-transaction") {
                try valueCounts.forEach(Self().aTransactionChangesNoLeaderAndIsNotResent)
            },
        ]
    }

    private func aPartitionRecoversAfterItsLeaderCrashes(count: Int) throws {
        try run(1) { cluster in
            let (keys, leader) = (keys(count + 1, in: cluster), leader(in: cluster))
            let value = [UInt8](repeating: 7, count: Self.bytes / count)
            try expect(succeeds(write(value, to: keys.dropLast()), at: leader, in: cluster), "the transaction failed")
            leader.crash(downFor: 10 * Self.transferTime)
            let (crashedAt, survivor) = (cluster.time.now, cluster.hosts.first { $0 !== leader }!)
            var elapsed: UInt64 { cluster.time.now - crashedAt }
            cluster.time.run(for: 100_000)

            try expect(perform(.get(keys[count]), at: survivor, in: cluster) == .absent, "another key cannot be read")
            try expect(elapsed < Self.transferTime + 2_000_000, "the failover took \(elapsed) µs")
            for key in [keys[0], keys[count - 1]] {
                guard case .value(let record)? = perform(.get(key), at: survivor, in: cluster) else {
                    throw CheckFailure(description: "\(key) cannot be read")
                }
                try expect(record.value == value, "\(key) has another value")
            }
            // The promise, the records that the follower has, the new transaction record, and its writes.
            try expect(elapsed < 4 * Self.transferTime + 2_000_000, "the recovery took \(elapsed) µs")
        }
    }

    private func aTransactionChangesNoLeaderAndIsNotResent(count: Int) throws {
        try run(3) { cluster in
            let (before, carried) = (ballots(in: cluster), cluster.network.carriedBytes)
            let transaction = write([UInt8](repeating: 7, count: Self.bytes / count), to: keys(count, in: cluster))
            try expect(succeeds(transaction, at: leader(in: cluster), in: cluster), "the transaction failed")
            cluster.time.run(for: 3 * Self.transferTime)
            try expect(ballots(in: cluster) == before, "a leader changed")
            // Two followers get the transaction record and the writes.
            let sent = cluster.network.carriedBytes - carried
            try expect(sent < 4 * Self.bytes * 11 / 10, "the links carried \(sent) bytes")
        }
    }

    private func run(_ seed: UInt64, script: (SimulatedCluster) throws -> Void) throws {
        let result = try SimulatedCluster.run(seed: seed, bandwidth: Self.bandwidth) { cluster in
            // Preferred leaders take over during this time.
            cluster.time.run(for: 4_000_000)
            try script(cluster)
        }
        try expect(result.violations.isEmpty, "the run violates \(result.violations)")
    }

    private func keys(_ count: Int, in cluster: SimulatedCluster) -> [Key] {
        let all = (0...).lazy.map { Key(unchecked: Array("large\($0)".utf8)) }
        return Array(all.filter { $0.partition(of: cluster.scenario.partitions) == Self.partition }.prefix(count))
    }

    private func write(_ value: [UInt8], to keys: some Collection<Key>) -> Operation {
        .transaction(
            Transaction(tests: [], then: keys.map { .put($0, value: value, expiresAt: 0, .none) }, otherwise: []))
    }

    private func leader(in cluster: SimulatedCluster) -> NodeHost {
        cluster.hosts.first { $0.process?.core.replicas[Self.partition]?.machine.leadingBallot != nil }!
    }

    private func ballots(in cluster: SimulatedCluster) -> [Ballot] {
        cluster.scenario.partitionIDs.flatMap { partition in
            cluster.hosts.compactMap { $0.process?.core.replicas[partition]?.machine.leadingBallot }
        }
    }

    private func succeeds(_ transaction: Operation, at host: NodeHost, in cluster: SimulatedCluster) -> Bool {
        if case .transacted(true, _)? = perform(transaction, at: host, in: cluster) { true } else { false }
    }

    private func perform(_ operation: Operation, at host: NodeHost, in cluster: SimulatedCluster) -> Outcome? {
        final class Result: Sendable { let outcome = Mutex<Outcome?>(nil) }
        let (process, result, timeout) = (host.process!, Result(), 8 * Self.transferTime)
        process.put(
            .operation(Self.partition, operation, deadline: process.deadline(after: timeout)) { response in
                result.outcome.withLock { $0 = response.outcome }
            })
        cluster.time.run(for: timeout + 1_000_000) { result.outcome.withLock { $0 != nil } }
        return result.outcome.withLock { $0 }
    }
}
