import KVController
import KVDocuments
import KVProtocols
import Testing

/// A cluster during a rolling upgrade.
@Suite struct UpgradeTests {
    /// Three nodes of the old release.
    private func old(policy: ReplicationPolicy = .standard) async throws -> FakeCluster {
        var cluster = try FakeCluster(["worker1", "worker2", "worker3"], partitions: 8, policy: policy)
        for index in cluster.nodes.indices { cluster.nodes[index].level = nil }
        try await cluster.run(3000)
        return cluster
    }

    @Test func theLevelRisesOnlyWhenEveryNodeSupportsIt() async throws {
        var cluster = try await old()
        #expect(try await cluster.map().level == ClusterLevel.oldest)
        #expect(try await cluster.map().partitions.allSatisfy { !$0.isSized })
        try cluster.change("worker1") { $0.level = ClusterLevel.newest }
        try await cluster.run(1000)
        #expect(await cluster.controller.upgradeStatus().waitingFor == ["worker2", "worker3"])
        #expect(await cluster.controller.health().verdict == .ok)
        #expect(await cluster.controller.health().remarks.contains { $0.contains("worker2, worker3") })
        let early = await #expect(throws: ControllerError.self) { try await cluster.controller.finishUpgrade() }
        #expect(early?.code == .conflict)
        #expect(try await cluster.map().level == ClusterLevel.oldest)

        for name in ["worker2", "worker3"] { try cluster.change(name) { $0.level = ClusterLevel.newest } }
        try await cluster.run(1000)
        let before = try await cluster.map()
        try await cluster.controller.finishUpgrade()
        let after = try await cluster.map()
        #expect(after.level == ClusterLevel.newest)
        #expect(after.partitions == before.partitions.map { $0.sized(by: .standard) })
        #expect(await cluster.controller.upgradeStatus().finished)
        try await cluster.controller.finishUpgrade()
        #expect(try await cluster.map() == after, "repeating it is harmless")

        // The old release may not return, and it cannot use a new cluster's directory either.
        try cluster.change("worker1") { $0.level = nil }
        let reply = try await cluster.beat(0)
        #expect(reply?.verdict == .refused)
        #expect(reply?.reason.contains("older release") == true)
    }

    @Test func replicasAreAddedOnceAnUpgradeIsFinished() async throws {
        // A cluster that began with one node under the old release kept one replica.
        var cluster = try await old(policy: ReplicationPolicy(replicas: 1, write: 1, read: 1))
        cluster.settings.policy = .standard
        try await cluster.restartController()
        for index in cluster.nodes.indices { cluster.nodes[index].level = ClusterLevel.newest }
        try await cluster.run(5000)
        #expect(try await cluster.map().partitions.allSatisfy { $0.members.count == 1 })
        #expect(await cluster.controller.health().remarks.contains { $0.contains("to replication factor 3") })
        try await cluster.controller.finishUpgrade()
        try await cluster.run { try await isHealed($0) }
        #expect(try await cluster.map().partitions.allSatisfy { $0.members.count == 3 })
    }

    @Test func aNodeThatIsAboutToBeStoppedLeadsNoPartitions() async throws {
        var cluster = try await old()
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
        let cluster = try await old(policy: ReplicationPolicy(replicas: 1, write: 1, read: 1))
        let error = await #expect(throws: ControllerError.self) { try await cluster.controller.handOver("worker1") }
        #expect(error?.code == .conflict)
        let unknown = await #expect(throws: ControllerError.self) { try await cluster.controller.handOver("worker9") }
        #expect(unknown?.code == .unknownNode)
    }
}
