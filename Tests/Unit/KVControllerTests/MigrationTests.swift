import KVDocuments
import KVProtocols
import Testing

@testable import KVController

/// A controller that starts on the state of an old release.
@Suite struct MigrationTests {
    private static let three = ["worker1", "worker2", "worker3"]

    /// A cluster of level 5, in which only the controller has been restarted with this release.
    private func old(_ names: [String] = three, configuring policy: ReplicationPolicy = .standard) async throws
        -> FakeCluster
    {
        var cluster = try await started(names, partitions: 8)
        await cluster.controller.flush()
        var store = ControllerStore(backend: cluster.backend)
        let stored: StoredState = try store.load()
        var map: ClusterMap = try #require(stored.map)
        map.level = ClusterLevel.oldestStored
        for index in map.partitions.indices { map.partitions[index].quorum = nil }
        try store.save(#require(stored.state), map: map)
        for index in cluster.nodes.indices {
            cluster.nodes[index].level = nil
            cluster.nodes[index].take(map)
        }
        cluster.settings.policy = policy
        try await cluster.restartController()
        return cluster
    }

    private func upgrade(_ names: String..., in cluster: inout FakeCluster) throws {
        for name in names { try cluster.change(name) { ($0.level, $0.isUp) = (ClusterLevel.newest, true) } }
    }

    private func expectWaiting(_ cluster: inout FakeCluster, because reason: String) async throws {
        let before: ClusterMap = try await cluster.map()
        try await cluster.run(120_000)
        #expect(try await cluster.map() == before && before.level == ClusterLevel.oldestStored)
        #expect(await cluster.controller.health().notes.contains { $0.contains(reason) })
    }

    @Test func `old nodes keep serving, and nothing changes while one of them runs`() async throws {
        var cluster = try await old(four, configuring: ReplicationPolicy(replicas: 3, write: 3, read: 1))
        try await expectWaiting(&cluster, because: "before 0.6.0 runs on worker1, worker2, worker3, worker4")
        try upgrade("worker1", "worker2", "worker3", in: &cluster)
        try await expectWaiting(&cluster, because: "before 0.6.0 runs on worker4")
        #expect(cluster.nodes.allSatisfy { !$0.verdicts.contains(.refused) })
        #expect(cluster.nodes[3].reason.contains("Stop all such nodes"))
        #expect(await cluster.controller.upgradeStatus().waitingFor == ["worker4"])
        let early = await #expect(throws: ControllerError.self) { try await cluster.controller.finishUpgrade() }
        #expect(early?.code == .conflict)
    }

    @Test func `one commit records the old quorum sizes, and only then does the configured policy apply`() async throws
    {
        let configured = try ReplicationPolicy(replicas: 3, write: 3, read: 1)
        var cluster = try await old(configuring: configured)
        let before: ClusterMap = try await cluster.map()
        try upgrade("worker1", "worker2", "worker3", in: &cluster)
        try await cluster.run { try await $0.map().partitions.allSatisfy { $0.quorum == configured.quorum } }
        let after: ClusterMap = try await cluster.map()
        #expect(after.level == ClusterLevel.oldestRunning && after.formerPolicy == .standard)
        let moves = after.partitions.indices.map { index in
            cluster.published.map { $0.partitions[index] }.first { $0.isJoint }
        }
        #expect(moves.allSatisfy { $0?.previousQuorum == ReplicationPolicy.standard.quorum })
        #expect(after.partitions.map { Set($0.members) } == before.partitions.map { Set($0.members) })
        let status = await cluster.controller.upgradeStatus()
        #expect(!status.finished && status.waitingFor.isEmpty)
    }

    @Test func `a majority migrates without a silent node, which may return only with this release`() async throws {
        var cluster = try await old()
        try cluster.stop("worker2", "worker3")
        try upgrade("worker1", in: &cluster)
        try await expectWaiting(&cluster, because: "no heartbeat from worker2, worker3")

        try upgrade("worker2", in: &cluster)
        try await cluster.restartController()
        try await cluster.run(1_000)
        #expect(try await cluster.map().level == ClusterLevel.oldestStored, "worker3 may not have reported yet")
        try await cluster.run { try await $0.map().level == ClusterLevel.oldestRunning }

        try cluster.start("worker3")
        let reply = try await cluster.beat(2)
        #expect(reply?.verdict == .refused && reply?.reason.contains("older release") == true)
        try upgrade("worker3", in: &cluster)
        try await cluster.run { await $0.controller.health().verdict == .ok }
    }

    @Test func `an empty node under the name of a lost one completes the majority`() async throws {
        var cluster = try await old(four)
        // Every partition keeps a quorum on the first two nodes.
        var store = ControllerStore(backend: cluster.backend)
        let stored: StoredState = try store.load()
        var map: ClusterMap = try #require(stored.map)
        let ids: [NodeID] = cluster.nodes.map(\.id)
        map.partitions = map.partitions.indices.map { Membership(initial: [ids[0], ids[1], ids[2 + $0 % 2]]) }
        try store.save(#require(stored.state), map: map)
        for index in cluster.nodes.indices { cluster.nodes[index].take(map) }
        try await cluster.restartController()
        try cluster.stop("worker3", "worker4")
        try upgrade("worker1", "worker2", in: &cluster)
        try await expectWaiting(&cluster, because: "with an empty data directory")
        try cluster.change("worker4") { $0.empty(incarnation: 99) }
        try upgrade("worker4", in: &cluster)
        try await cluster.run { try await $0.map().level == ClusterLevel.oldestRunning }
    }

    @Test func `a controller with an outdated directory does not migrate`() async throws {
        var cluster = try await old()
        try upgrade("worker1", "worker2", "worker3", in: &cluster)
        cluster.nodes[2].mapEpoch += 1
        try await cluster.run(60_000)
        #expect(try await cluster.map().level == ClusterLevel.oldestStored)
        #expect(await cluster.controller.health().recoveryNeeded)
    }

    @Test func `a recovery from old maps migrates, and keeps their quorum sizes`() async throws {
        var cluster = try await old(configuring: ReplicationPolicy(replicas: 3, write: 3, read: 1))
        try upgrade("worker1", "worker2", "worker3", in: &cluster)
        try await cluster.restartController(from: FakeBackend())
        try await cluster.run(3_000)
        #expect(try await cluster.recover().done)
        let map: ClusterMap = try await cluster.map()
        #expect(map.level == ClusterLevel.oldestRunning && map.formerPolicy == .standard)
        #expect(map.partitions.allSatisfy { $0.isSized })
    }
}
