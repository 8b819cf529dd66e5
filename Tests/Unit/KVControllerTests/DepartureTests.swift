import KVController
import KVDocuments
import KVProtocols
import Testing

/// The steps before a node is stopped for an upgrade.
@Suite struct DepartureTests {
    @Test func `a handover is rejected if partitions would be unavailable without the node`() async throws {
        var cluster = try await started()
        try cluster.stop("worker2")
        try await cluster.run(4000)
        let error = await #expect(throws: ControllerError.self) { try await cluster.controller.handOver("worker1") }
        #expect(error?.message.contains("would be unavailable without worker1") == true, "\(String(describing: error))")
    }

    @Test func aNodeThatIsAboutToBeStoppedLeadsNoPartitions() async throws {
        var cluster = try await started(3, partitions: 8)
        try await cluster.controller.handOver("worker1")
        try await cluster.run(1000)
        let worker1 = cluster.nodes[0].id
        #expect(try await cluster.map().partitions.allSatisfy { $0.members.last == worker1 && !$0.isJoint })
        #expect(try await cluster.controller.node("worker1").leading == 0)
        try await cluster.run(60_000)
        #expect(try await cluster.map().partitions.allSatisfy { $0.members.last == worker1 })
        // The node was restarted, so it may be a leader again.
        try cluster.change("worker1") { $0.boot += 1 }
        try await cluster.run { try await $0.controller.node("worker1").leading > 0 }
        cluster.checkHistory()
    }

    @Test func aNodeWithTheOnlyReplicaCannotTransferLeadership() async throws {
        var cluster = try FakeCluster(four, partitions: 8, policy: ReplicationPolicy(replicas: 1, write: 1, read: 1))
        try await cluster.run(3000)
        let error = await #expect(throws: ControllerError.self) { try await cluster.controller.handOver("worker1") }
        #expect(error?.code == .conflict)
        let unknown = await #expect(throws: ControllerError.self) { try await cluster.controller.handOver("worker9") }
        #expect(unknown?.code == .unknownNode)
    }
}
