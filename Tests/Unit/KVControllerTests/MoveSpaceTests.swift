import KVDocuments
import KVProtocols
import Testing

@testable import KVController

@Suite struct MoveSpaceTests {
    /// Each replica takes 1,000 bytes, and each node starts with six.
    private func run(_ cluster: inout CoreCluster, capacity: Int) throws {
        for _ in 0..<40 {
            for index in cluster.fake.nodes.indices {
                let id = cluster.fake.nodes[index].id
                let used =
                    1_000 * cluster.core.clusterMap!.partitions.count { ($0.previous ?? $0.members).contains(id) }
                try #require(used < capacity)
                cluster.fake.nodes[index].adjust = {
                    $0.bytesOnDisk = UInt64(used)
                    $0.bytesForMoves = UInt64(capacity - used)
                }
            }
            try cluster.run(500)
        }
    }

    @Test(arguments: [(6_500, 6), (7_500, 3), (9_000, 0)])
    func `a drain waits for space as its plan predicted, and then continues`(capacity: Int, waiting: Int) throws {
        var cluster = try CoreCluster()
        try run(&cluster, capacity: capacity)
        let plan = try cluster.core.drainPlan("worker1")
        #expect(plan.partitions == 6 - waiting && plan.waitingForSpace?.partitions.count ?? 0 == waiting)
        #expect(plan.short.isEmpty == (waiting == 0))
        try cluster.core.drain("worker1")
        try run(&cluster, capacity: capacity)
        #expect(cluster.core.health().waitingForSpace == plan.waitingForSpace)
        #expect(cluster.core.health().reasonCodes == (waiting > 0 ? [.waitingForSpace] : []))
        try run(&cluster, capacity: 20_000)
        #expect(cluster.core.view.replicaCount(cluster.fake.nodes[0].id) == 0)
        #expect(cluster.core.health().verdict == .ok)
    }

    @Test(arguments: [(6_500, 8), (7_500, 4), (9_000, 0)])
    func `a policy change adds the replicas that its plan predicted`(capacity: Int, waiting: Int) throws {
        var cluster = try CoreCluster()
        try run(&cluster, capacity: capacity)
        let policy = try ReplicationPolicy(replicas: 4, write: 3, read: 2)
        let plan = try cluster.core.plan(for: policy)
        #expect(plan.added == 8 - waiting && plan.waitingForSpace?.partitions.count ?? 0 == waiting)
        try cluster.core.setPolicy(policy)
        try run(&cluster, capacity: capacity)
        #expect(cluster.core.health().waitingForSpace == plan.waitingForSpace)
        #expect(cluster.core.health().redundancy == plan.redundancy)
        #expect(plan.redundancy.nodeFailures == 1, "a partition that cannot grow keeps its quorums")
    }
}
