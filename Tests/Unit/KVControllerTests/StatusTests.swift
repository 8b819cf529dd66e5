import KVDocuments
import KVEssentials
import KVProtocols
import Testing

@testable import KVController

/// How the status reports missing replicas, zones, restores and policies that are not applied.
@Suite struct StatusTests {
    private func lag(_ node: NodeID?, in cluster: inout FakeCluster) {
        for index in cluster.nodes.indices {
            cluster.nodes[index].adjust = { heartbeat in
                guard let node, let at = heartbeat.leading.firstIndex(where: { $0.partition.rawValue == 5 }) else {
                    return
                }
                heartbeat.leading[at].lagging = [node]
            }
        }
    }

    @Test func `a lagging replica degrades health after a short delay, even across a controller restart`()
        async throws
    {
        var cluster = try await started(3)
        lag(NodeID(2), in: &cluster)
        try await cluster.run(2_000)
        #expect(await cluster.controller.health().verdict == .ok)
        try await cluster.run(2_000)
        let health = await cluster.controller.health()
        #expect(health.reasonCodes == [.underReplicated] && health.partitions.underReplicated == 1)
        #expect(health.redundancy?.copies == 2)
        try await cluster.restartController()
        for _ in 0..<10 {
            try await cluster.run(500)
            #expect(await cluster.controller.health().verdict != .ok)
        }
        lag(nil, in: &cluster)
        try await cluster.run(500)
        #expect(await cluster.controller.health().verdict == .ok)
    }

    @Test func `the cluster is degraded until a rebuilt replica is complete`() async throws {
        var cluster = try await started(3)
        try cluster.change("worker2") {
            $0.adjust = { $0.corruption = CorruptionReport(quarantined: [PartitionID(5)]) }
        }
        try await cluster.run { try await $0.map().partitions[5].previous?.count == 2 }
        lag(NodeID(2), in: &cluster)
        for _ in 0..<20 {
            try await cluster.run(500)
            #expect(await cluster.controller.health().verdict == .degraded)
        }
        lag(nil, in: &cluster)
        try await cluster.run { await $0.controller.health().verdict == .ok }
    }

    @Test(arguments: [3, 4]) func `re-replication is announced only with a spare node`(nodes: Int) async throws {
        var cluster = try await started(nodes)
        try cluster.stop("worker2")
        try await cluster.run(4_000)
        let health = await cluster.controller.health()
        let note = nodes == 3 ? "No other node can take the replicas of worker2" : "unless it returns within 4.0 s"
        #expect(health.notes.count == 1 && health.notes[0].contains(note), "\(health.notes)")
        #expect(health.redundancy == RedundancyDocument(copies: 2, nodeFailures: 0, zoneFailures: nil))
    }

    @Test func `a newly started controller allows no wipe, even if its health status is degraded`() async throws {
        var cluster = try await started(5, partitions: 1)
        try cluster.change("worker4") { $0.adjust = { $0.isStopping = true } }
        try cluster.stop("worker5")
        try await cluster.restartController()
        try await cluster.run(1_000)
        #expect(await cluster.controller.health().verdict == .degraded)
        #expect(await cluster.controller.obstacle(toWiping: "worker1") == "the controller has just started")
    }

    @Test func `only the first request for a handover is reported as new`() throws {
        let core = try CoreCluster().core
        #expect(try [core.transferLeadership("worker1"), core.transferLeadership("worker1")] == [true, false])
    }

    @Test func `a zone that holds a quorum produces a status note`() async throws {
        var cluster = try await started(3)
        for (index, zone) in ["a", "b", "b"].enumerated() { cluster.nodes[index].zone = zone }
        try await cluster.run(1_000)
        let health = await cluster.controller.health()
        #expect(
            health.verdict == .ok
                && health.redundancy == RedundancyDocument(copies: 3, nodeFailures: 1, zoneFailures: 0))
        #expect(
            health.notes.count == 1 && health.notes[0].hasPrefix("A failure of zone b would stop 16 partitions"))
    }

    @Test func `an unfinished restore stays in the status for a week, across controller restarts`() async throws {
        var cluster = try await started(3)
        func isNoted(after action: String?, _ outcome: String = "") async -> Bool {
            cluster.clock.advance(1)
            if let action {
                let now = UInt64(cluster.clock.clock.wall())
                _ = await cluster.controller.record(
                    AuditRecord(
                        id: "\(now)", timeMs: now, action: action, target: "", token: nil, client: "", via: nil,
                        outcome: outcome))
            }
            return await cluster.controller.health().notes.contains { $0.hasPrefix("The restore that started") }
        }
        #expect(await isNoted(after: "snapshot.restore", "started"))
        #expect(await isNoted(after: "snapshot.restore_end", "interrupted"))
        #expect(await cluster.controller.health().verdict == .ok)
        #expect(await !isNoted(after: "snapshot.restore_end", "failed"))
        #expect(await isNoted(after: "snapshot.restore", "started"))
        try await cluster.restartController()
        #expect(await isNoted(after: "snapshot.save", "ok"))
        cluster.clock.advance(7 * 86_400_000)
        #expect(await !isNoted(after: nil))
    }

    @Test func `a file is reported as unapplied only if it was edited after kv policy`() async throws {
        var cluster = try await started(5)
        try await cluster.controller.setPolicy(ReplicationPolicy(replicas: 5, write: 3, read: 3))
        try await cluster.restartController()
        #expect(try await cluster.controller.policy().unapplied == nil)
        cluster.settings.policy = try ReplicationPolicy(replicas: 5, write: 4, read: 2)
        try await cluster.restartController()
        let policy = try #require(await cluster.controller.health().policy)
        #expect(policy.writeQuorum == 3 && policy.source == .command)
        #expect(policy.unapplied?.hasSuffix("kv policy --replicas 5 --write-quorum 4 --read-quorum 2") == true)
    }

    @Test func `a plan predicts a policy change without applying it`() async throws {
        var cluster = try await started(5)
        for (replicas, added, removed, failures) in [(5, 32, 0, 2), (1, 0, 64, 0)] {
            let policy = try ReplicationPolicy(replicas: replicas, write: replicas / 2 + 1, read: replicas / 2 + 1)
            let before = try await cluster.map()
            let plan = try await cluster.controller.plan(for: policy)
            #expect((plan.partitions, plan.added, plan.removed, plan.bytes > 0) == (16, added, removed, added > 0))
            #expect(try await cluster.map() == before && plan.redundancy.nodeFailures == failures)
            try await cluster.controller.setPolicy(policy)
            try await cluster.run { try await $0.controller.policy().partitionsLeft == 0 }
            #expect(await cluster.controller.health().redundancy == plan.redundancy)
        }
    }

    @Test(arguments: [
        (0, "0.0 s"), (449, "0.4 s"), (9_949, "9.9 s"), (65_544, "66 s"), (3_600_000, "60 min"), (.max, ""),
    ])
    func `durations are readable`(milliseconds: Int, text: String) {
        #expect(
            text.isEmpty ? Wording.duration(milliseconds).hasSuffix(" days") : Wording.duration(milliseconds) == text)
    }
}
