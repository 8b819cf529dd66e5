import KVDocuments
import KVPlacement
import KVProtocols
import Testing

@testable import KVController

/// The preview of the replicas that a drain would move.
@Suite struct DrainPlanTests {
    private func started(_ count: Int, free: @escaping @Sendable (String) -> UInt64) async throws -> FakeCluster {
        var cluster = try FakeCluster((1...count).map { "worker\($0)" })
        for index in cluster.nodes.indices {
            cluster.nodes[index].adjust = { heartbeat in
                heartbeat.bytesOnDisk = 48_000
                heartbeat.traffic = Traffic()
                heartbeat.traffic?.disk = .init(size: 1_000_000, free: free(heartbeat.name))
            }
        }
        try await cluster.run(10_000)
        return cluster
    }

    @Test func `a drain moves the replicas that its plan predicted`() async throws {
        var cluster = try await started(5) { $0 == "worker3" ? 100 : 500_000 }
        let held = try await cluster.controller.node("worker1").replicas
        let before = await cluster.controller.clusterMap
        let plan = try await cluster.controller.drainPlan("worker1")
        #expect(await cluster.controller.clusterMap == before, "a plan changes nothing")
        #expect(plan.partitions == held)
        #expect(plan.nodes.map(\.partitions).reduce(0, +) == held)
        #expect(plan.bytes == UInt64(held) * (48_000 / UInt64(held)))
        #expect(plan.reason == nil)

        try await cluster.controller.drain("worker1")
        try await cluster.run { await $0.kinds().contains(.nodeDrained) }
        let after = try #require(await cluster.controller.clusterMap)
        var received: [String: Int] = [:]
        let leaving = cluster.nodes[0].id
        for (old, new) in zip(try #require(before).partitions, after.partitions) where old.contains(leaving) {
            for newcomer in new.members where !old.contains(newcomer) {
                received[try await cluster.map().node(newcomer)?.name ?? "", default: 0] += 1
            }
        }
        let planned = Dictionary(uniqueKeysWithValues: plan.nodes.map { ($0.node, $0.partitions) })
        #expect(received == planned)
    }

    @Test func `a plan explains why a drain would be rejected`() async throws {
        let cluster = try await started(3) { _ in 500_000 }
        let plan = try await cluster.controller.drainPlan("worker1")
        #expect(plan.partitions == 0 && plan.nodes.isEmpty)
        #expect(plan.reason?.contains("needs 3 healthy nodes, but 2 would remain") == true)
        await #expect(throws: ControllerError.self) { try await cluster.controller.drainPlan("nobody") }
    }
}
