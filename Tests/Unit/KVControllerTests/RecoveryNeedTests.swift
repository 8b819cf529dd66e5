import KVController
import KVDocuments
import KVProtocols
import Testing

/// A controller whose directory does not match the running nodes changes nothing, and reports the situation.
@Suite struct RecoveryNeedTests {
    @Test func aControllerWithAnEmptyDirectoryAndExistingNodesWaitsForAnOperator() async throws {
        var cluster = try await started()
        let before = cluster.nodes
        try await cluster.restartController(from: FakeBackend())
        try await cluster.run(15_000)
        try await expectNeed(cluster)
        #expect(await cluster.controller.clusterMap == nil)
        for (old, new) in zip(before, cluster.nodes) {
            #expect(new.verdicts.dropFirst(old.verdicts.count).allSatisfy { $0 == .welcome })
            #expect(new.id == old.id)
        }
        #expect(await cluster.controller.reachableNodes().map(\.name) == four, "requests are still passed on")
        #expect(await cluster.events(.alarmRaised).count == 1)
    }

    /// Otherwise the empty nodes would form a new cluster, which would be healthy but have no keys.
    @Test func emptyNodesCreateNoClusterWhileOneNodeHasData() async throws {
        var cluster = try await started()
        for index in 0..<3 { cluster.nodes[index].empty(incarnation: UInt64(90 + index)) }
        try await cluster.restartController(from: FakeBackend())
        try await cluster.run(30_000)
        try await expectNeed(cluster)
        #expect(await cluster.controller.clusterMap == nil)
        // When the last node is wiped too, they form a new cluster.
        cluster.nodes[3].empty(incarnation: 93)
        try await cluster.run { await $0.controller.health().verdict == .ok }
        #expect(await cluster.kinds().contains(.alarmCleared))
    }

    @Test func aControllerWithAnotherClustersDirectoryRejectsNoNodes() async throws {
        var cluster = try await started()
        let other = try await started()
        await other.controller.flush()
        try await cluster.restartController(from: other.backend)
        try await cluster.run(5000)
        try await expectNeed(cluster)
        #expect(cluster.nodes.allSatisfy { $0.verdicts.last == .welcome })
    }

    @Test func aControllerRestoredFromAnOldCopyDoesNotRejectUnknownNodes() async throws {
        var cluster = try await started()
        await cluster.controller.flush()
        let copy = cluster.backend.copy()
        try cluster.change("worker2") { $0.empty(incarnation: 99) }
        try await cluster.run(until: isHealed)
        try await cluster.restartController(from: copy)
        try await cluster.run(5000)
        try await expectNeed(cluster)
        #expect(cluster.nodes[1].id == NodeID(5))
        #expect(cluster.nodes.allSatisfy { $0.verdicts.last == .welcome })
    }

    @Test func aConflictingMapStopsTheControllerFromPublishing() async throws {
        var cluster = try await started()
        try await cluster.run(1000)
        #expect(await !cluster.controller.health().recoveryNeeded)
        try cluster.change("worker3") { $0.mapChecksum = ($0.mapChecksum ?? 0) ^ 1 }
        try await cluster.run(1000)
        try await expectNeed(cluster)
        let epoch = try await cluster.map().epoch
        try cluster.stop("worker4")
        try await cluster.run(20_000)
        #expect(try await cluster.map().epoch == epoch, "nothing is published")
    }

    /// Last night's backups of all machines, with the controller's taken last.
    @Test func nodesRestoredTogetherKeepTheirData() async throws {
        var cluster = try await started()
        for index in cluster.nodes.indices { cluster.nodes[index].durable = 5000 }
        try await cluster.run(5000)
        let before = cluster.nodes
        for index in cluster.nodes.indices { cluster.nodes[index].durable = 4000 }
        try await cluster.restartController()
        try await cluster.run(20_000)
        try await expectNeed(cluster)
        for (old, new) in zip(before, cluster.nodes) {
            #expect(new.verdicts.dropFirst(old.verdicts.count).allSatisfy { $0 == .refused }, "\(new.verdicts)")
            #expect(new.id == old.id)
            #expect(new.reason.contains("kv recover"))
        }
    }

    /// Every response identifies its controller and the epoch of its map, which nodes use to decide whether to trust
    /// it.
    @Test func responsesIdentifyTheirController() async throws {
        var cluster = try await started()
        let first = try #require(try await cluster.beat(0))
        #expect(first.mapEpoch == (try await cluster.map().epoch))
        #expect(try await cluster.beat(1)?.controller == first.controller)
        try await cluster.restartController()
        #expect(try await cluster.beat(0)?.controller != first.controller)
    }

    private func expectNeed(_ cluster: FakeCluster) async throws {
        let health = await cluster.controller.health()
        #expect(health.recoveryNeeded)
        #expect(health.verdict == .failed)
        #expect(health.reasons.contains { $0.contains("kv recover") }, "\(health.reasons)")
    }
}
