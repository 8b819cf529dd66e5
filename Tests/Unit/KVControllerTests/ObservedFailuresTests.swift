import KVDocuments
import KVProtocols
import Testing

@testable import KVController

@Suite struct ObservedFailuresTests {
    /// Each node reports one series of failed writes, given as the milliseconds since its start and its end.
    private func health(_ series: [(first: UInt64, last: UInt64)]) throws -> HealthDocument {
        var cluster = try CoreCluster()
        try cluster.run(30_000)
        let (map, culprit) = (cluster.core.clusterMap, cluster.fake.nodes[3].id)
        for (index, ages) in series.enumerated() {
            let requests = FailedRequests(
                isWrite: true, cause: .replica, node: culprit,
                partitions: ages.last < 8_000 ? [PartitionID(UInt16(index)), PartitionID(999)] : [],
                sinceFirst: ages.first, sinceLast: ages.last)
            cluster.fake.nodes[index].adjust = { $0.failures = [requests] }
        }
        try cluster.run(20_000)
        #expect(cluster.core.clusterMap == map, "outcomes start no move")
        return cluster.core.health()
    }

    @Test func `the timeouts of a failover raise no alarm`() throws {
        #expect(try health([(6_000, 0), (6_000, 500)]).verdict == .ok)
        #expect(try health([(18_000, 13_000), (5_000, 0)]).verdict == .ok)
    }

    @Test func `one client that fails at each node in turn is reported`() throws {
        let health = try health([(15_000, 10_000), (10_000, 5_000), (5_000, 0)])
        #expect(health.verdict == .degraded && health.reasonCodes == [.requestsFailing])
        #expect(health.unavailable == UnavailableDocument(reads: 0, writes: 2))
        #expect(health.redundancy?.nodeFailures == 0)
        #expect(
            health.reasons[0].contains("for 15 s, now in 2 partitions: the votes of worker4 do not reach worker2 and"))
    }

    @Test func `a series of failures that has ended is not reported`() throws {
        #expect(try health([(40_000, 9_000)]).verdict == .ok)
    }
}
