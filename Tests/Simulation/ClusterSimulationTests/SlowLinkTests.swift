import KVOperations
import KVProtocols
import KVReplication
import Synchronization
import Testing

@testable import KVNode
@testable import KVSimulator

/// Transactions that take several election timeouts to cross a link of 10 Mbit/s. Times are in simulated microseconds.
@Suite(.serialized, .enabled(if: !isShort, "`make test-all` runs it")) struct SlowLinkTests {
    private static let bandwidth: UInt64 = 1_250_000
    private static let bytes = 3_000_000
    private static let transferTime = UInt64(bytes) * 1_000_000 / bandwidth
    private static let partition = PartitionID(0)
    /// Large messages, and a burst of small ones.
    private static let valueCounts = [6, 150]

    @Test(arguments: valueCounts)
    func `a partition recovers when its leader crashes after a large transaction`(count: Int) {
        run(1) { cluster in
            let (keys, leader) = (keys(count + 1, in: cluster), leader(in: cluster))
            let value = [UInt8](repeating: 7, count: Self.bytes / count)
            #expect(succeeds(write(value, to: keys.dropLast()), at: leader, in: cluster))
            leader.crash(downFor: 10 * Self.transferTime)
            let (crashedAt, survivor) = (cluster.time.now, cluster.hosts.first { $0 !== leader }!)
            cluster.time.run(for: 100_000)

            #expect(perform(.get(keys[count]), at: survivor, in: cluster) == .absent)
            #expect(cluster.time.now - crashedAt < Self.transferTime + 2_000_000)
            for key in [keys[0], keys[count - 1]] {
                guard case .value(let record)? = perform(.get(key), at: survivor, in: cluster) else {
                    Issue.record("\(key) cannot be read")
                    return
                }
                #expect(record.value == value)
            }
            // The promise, the records that the follower has, the new transaction record, and its writes.
            #expect(cluster.time.now - crashedAt < 4 * Self.transferTime + 2_000_000)
        }
    }

    @Test(arguments: valueCounts)
    func `a large transaction changes no leader and is not resent`(count: Int) {
        run(3) { cluster in
            let (before, carried) = (ballots(in: cluster), cluster.network.carriedBytes)
            let value = [UInt8](repeating: 7, count: Self.bytes / count)
            #expect(succeeds(write(value, to: keys(count, in: cluster)), at: leader(in: cluster), in: cluster))
            cluster.time.run(for: 3 * Self.transferTime)
            #expect(ballots(in: cluster) == before)
            // Two followers get the transaction record and the writes.
            #expect(cluster.network.carriedBytes - carried < 4 * Self.bytes * 11 / 10)
        }
    }

    private func run(_ seed: UInt64, script: (SimulatedCluster) -> Void) {
        let result = SimulatedCluster.run(seed: seed, bandwidth: Self.bandwidth) { cluster in
            // Preferred leaders take over meanwhile.
            cluster.time.run(for: 4_000_000)
            script(cluster)
        }
        #expect(result.violations.isEmpty)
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
            .operation(Self.partition, operation, deadline: process.deadline(after: timeout)) { answer in
                result.outcome.withLock { $0 = answer.outcome }
            })
        cluster.time.run(for: timeout + 1_000_000) { result.outcome.withLock { $0 != nil } }
        return result.outcome.withLock { $0 }
    }
}
