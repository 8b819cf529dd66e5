import KVController
import KVDocuments
import KVPlacement
import KVProtocols
import Testing

extension FakeCluster {
    fileprivate mutating func report(
        _ name: String, for milliseconds: Int = 500, _ adjust: @escaping @Sendable (inout Heartbeat) -> Void
    ) async throws {
        try change(name) { $0.adjust = adjust }
        try await run(milliseconds)
    }

    fileprivate mutating func quarantine(_ partition: Int, on name: String) async throws {
        try await report(name) {
            $0.corruption = CorruptionReport(quarantined: [PartitionID(UInt16(partition))], quarantines: 1)
        }
    }

    fileprivate func conditions() async -> [String] {
        await controller.health().conditions?.map { "\($0.node ?? "") \($0.code)" } ?? []
    }
}

@Suite struct NodeConditionTests {
    @Test func aNodesFindingKeepsItsCodeInTheStatusAndTheEvents() async throws {
        var cluster = try await started(4)
        try await cluster.report("worker2") { $0.health.add(HealthFinding(.tokensStale, "the same text")) }
        let alarm = try await cluster.last(.alarmRaised)
        #expect((alarm.code, alarm.node, alarm.severity) == ("tokens_stale", "worker2", .warning))
        try await cluster.report("worker3") {
            $0.health = Heartbeat.Health(ok: false, findings: [HealthFinding(.storageFailed, "the same text")])
        }
        #expect(try await cluster.controller.node("worker2").reasonCodes == [.tokensStale])
        #expect(try await cluster.controller.node("worker3").reasonCodes == [.storageFailed])
        #expect(try await cluster.last(.failureDetected).code == "storage_failed")
        let failed = try #require(await cluster.controller.health().findings?.first)
        #expect((failed.code, failed.node, failed.severity) == (.nodeFailed, "worker3", .error))
    }

    @Test func aNodeOfTheLastReleaseHasCodesOnlyForItsConditions() async throws {
        var cluster = try await started(3)
        try await cluster.report("worker3") {
            $0.health = Heartbeat.Health(ok: true, reasons: ["full", "hung"])
            $0.conditions = [HealthFinding(.flushStalled, "hung")]
        }
        #expect(try await cluster.controller.node("worker3").reasonCodes == [.nodeReported, .flushStalled])
    }

    @Test func hungDiskDegradesTheClusterAndBlocksMaintenance() async throws {
        var cluster = try await started(3)
        try await cluster.report("worker3") {
            $0.conditions = [HealthFinding(.diskStalled, "hung", milliseconds: 6_000)]
        }
        let health = await cluster.controller.health()
        #expect(health.verdict == .degraded && health.reasons == ["worker3 is degraded: hung"])
        #expect(health.reasonCodes == [.nodeDegraded])
        #expect(try await cluster.controller.node("worker3").reasonCodes == ["disk_stalled"])
        #expect(health.conditions == [HealthFinding(.diskStalled, "hung", node: "worker3", milliseconds: 6_000)])
        #expect(try await cluster.last(.alarmRaised).code == "disk_stalled")
        #expect(await cluster.controller.doubtfulNodes() == ["worker3"])
        await #expect(throws: ControllerError.self) { try await cluster.controller.handOver("worker1") }
        try await cluster.report("worker3") { _ in }
        #expect(await cluster.controller.health().verdict == .ok)
        try await cluster.controller.handOver("worker1")
        let reply = try await cluster.beat(0)
        #expect(reply?.isYielding == true)
    }

    @Test(arguments: [false, true]) func oneWayLinkFailureIsolatesANode(isInbound: Bool) async throws {
        var cluster = try await started(3)
        for name in ["worker1", "worker2"] where isInbound {
            try await cluster.report(name) { $0.unreachable = [NodeID(3)] }
        }
        try await cluster.report("worker3", for: 6_000) {
            $0.leading = []
            $0.unreachable = isInbound ? [] : [NodeID(1), NodeID(2)]
        }
        #expect(await cluster.conditions() == ["worker3 isolated"])
        #expect(try await cluster.controller.node("worker3").state == .degraded)
        #expect(try await cluster.last(.alarmRaised).code == "isolated")
    }

    @Test func blockedNodeIsDownAndKeepsItsIdentity() async throws {
        var cluster = try await started(3)
        try await cluster.report("worker3", for: 5_000) {
            $0.conditions = [HealthFinding(.eventLoopBlocked, "blocked")]
            $0.durable = 1
        }
        let node = try await cluster.controller.node("worker3")
        #expect(node.state == .down && node.reasons == ["blocked"] && node.id == 3)
        #expect(await cluster.events(.alarmRaised).map(\.code) == ["event_loop_blocked"])
        try cluster.stop("worker3")
        try await cluster.run(4_000)
        #expect(await cluster.conditions().isEmpty)
    }

    @Test func rebuildBetweenHeartbeatsIsLogged() async throws {
        var cluster = try await started(3)
        for count in 1...4 as ClosedRange<UInt64> {
            try await cluster.report("worker2") { $0.corruption = CorruptionReport(quarantines: count) }
        }
        try await cluster.run(20_000)
        try cluster.change("worker2") { $0.boot += 1 }
        try await cluster.report("worker2") { $0.corruption = CorruptionReport(quarantines: 2) }
        let events = await cluster.events(.alarmRaised)
        #expect(events.map(\.partitions) == [1, 3, 2])
        #expect(events.allSatisfy { $0.node == "worker2" && $0.code == "replica_quarantined" })
    }

    @Test func noNodeIsWipedWhileAnotherReplicaIsQuarantined() async throws {
        var cluster = try await started(3)
        try await cluster.quarantine(5, on: "worker3")
        let first = try #require(await cluster.controller.partitions().partitions.first)
        #expect(first.partition == 5 && first.state == .underReplicated && first.quarantined == ["worker3"])
        let obstacle = await cluster.controller.obstacle(toWiping: "worker1")
        #expect(obstacle == "partition 5 is being moved", "its rebuild has begun")
        await #expect(throws: ControllerError.self) { try await cluster.controller.handOver("worker1") }
        try cluster.change("worker1") { $0.durable = 1 }
        try await cluster.run(5_000)
        #expect(cluster.nodes[0].id == NodeID(1) && cluster.nodes[0].verdicts.last == .refused)
    }

    @Test func quarantinedReplicaRejoinsEmpty() async throws {
        var cluster = try await started(3)
        try await cluster.quarantine(5, on: "worker2")
        try await cluster.run(3_000)
        try await cluster.report("worker2", for: 10_000) { _ in }
        let membership = try await cluster.map().partitions[5]
        #expect(membership.members.count == 3 && !membership.isJoint)
        #expect(membership.joined.filter { $0.epoch > 1 }.map(\.node) == [NodeID(2)])
    }

    @Test func recoveryKeepsARestoredCopyWhenAnotherIsQuarantined() async throws {
        let cluster = try await started(3)
        var witnesses = cluster.nodes.map {
            RecoveryPlan.ReportingNode(
                node: PlacementNode(id: $0.id), isRestored: $0.id == NodeID(1), holdings: $0.holdings)
        }
        witnesses[2].holdings.partitions[5].isQuarantined = true
        let plan = RecoveryPlan(epoch: 100, maps: [try await cluster.map()], reporters: witnesses)
        #expect(plan.incompletePartitions == [5])
        #expect(plan.partitions[5].previous == [NodeID(1), NodeID(2), NodeID(3)])
        #expect(plan.partitions[5].joinEpoch(of: NodeID(1)) == 0)
    }

    @Test func pendingPolicyNamesTheNodeItWaitsFor() async throws {
        var cluster = try await started(3)
        try await cluster.controller.setPolicy(ReplicationPolicy(replicas: 3, write: 3, read: 1))
        try await cluster.run { try await $0.controller.policy().partitionsLeft == 0 }
        #expect(await cluster.controller.health().notes == [Quorum.noFailureWarning])
        try cluster.stop("worker3")
        try await cluster.run(10_000)
        try await cluster.controller.setPolicy(.standard)
        try await cluster.run(2_000)
        let pending = try #require(try await cluster.controller.policy().pending)
        #expect(pending.contains("16 partitions: waiting for worker3,"))
        #expect(await cluster.controller.health().notes == [pending])
        try cluster.start("worker3")
        try await cluster.run { await $0.controller.health().notes.isEmpty }
    }
}
