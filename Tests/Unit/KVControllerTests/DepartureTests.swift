import KVController
import KVDocuments
import KVProtocols
import Testing

/// The steps before a node is stopped for an upgrade.
@Suite struct DepartureTests {
    /// Four nodes of level 5.
    private func old() async throws -> FakeCluster {
        var cluster = try FakeCluster(four)
        for index in cluster.nodes.indices { cluster.nodes[index].level = nil }
        try await cluster.run(3000)
        return cluster
    }

    @Test func `an old-release node transfers leadership, then is rejected until it restarts`()
        async throws
    {
        var cluster = try await old()
        let index = try cluster.index("worker1")
        try await cluster.controller.handOver("worker1")
        let id = cluster.nodes[index].id
        try await cluster.run { try await $0.map().partitions.allSatisfy { $0.members.first != id } }
        try await cluster.run(1000)
        #expect(cluster.nodes[index].verdicts.last == .welcome, "its clients may still ask who leads")

        try await cluster.controller.handOver("worker1")
        try await cluster.run(500)
        #expect(cluster.nodes[index].verdicts.last == .refused)
        #expect(cluster.nodes[index].reason.contains("about to be stopped"))
        #expect(await cluster.events(.alarmRaised).isEmpty)

        cluster.nodes[index].boot += 1
        try await cluster.run(500)
        #expect(cluster.nodes[index].verdicts.last == .welcome)
    }

    @Test func `a node that does not stop after a handover is accepted again after ten minutes`() async throws {
        var cluster = try await old()
        let index = try cluster.index("worker1")
        try await cluster.controller.handOver("worker1")
        try await cluster.run(5000)
        try await cluster.controller.handOver("worker1")
        try await cluster.run(500)
        #expect(cluster.nodes[index].verdicts.last == .refused)
        try await cluster.run(600_000)
        #expect(cluster.nodes[index].verdicts.last == .welcome)
    }

    @Test func `a node of the current release is never rejected because of a handover`() async throws {
        var cluster = try await started()
        try await cluster.controller.handOver("worker1")
        try await cluster.run(5000)
        try await cluster.controller.handOver("worker1")
        try await cluster.run(1000)
        #expect(!cluster.nodes[0].verdicts.contains(.refused))
    }

    @Test func `a handover is rejected if partitions would be unavailable without the node`() async throws {
        var cluster = try await old()
        try cluster.stop("worker2")
        try await cluster.run(4000)
        let error = await #expect(throws: ControllerError.self) { try await cluster.controller.handOver("worker1") }
        #expect(error?.message.contains("would be unavailable without worker1") == true, "\(String(describing: error))")
    }
}
