import KVDocuments
import KVProtocols
import Testing

@testable import KVController

/// The events and reason codes that operators see.
@Suite struct IncidentTests {
    @Test func anOutageIsLoggedWithItsDurationAndEachNodeReturnOnce() async throws {
        var cluster = try await started(4)
        try cluster.stop("worker2", "worker3")
        try await cluster.run(30_000)
        let health = await cluster.controller.health()
        #expect(health.reasonCodes == [.noQuorum, .massFailure, .nodeDown, .nodeDown, .underReplicated])
        #expect(health.reasonNodes == [nil, nil, "worker2", "worker3", nil])
        #expect(try await cluster.controller.node("worker2").reasonCodes == [.heartbeatMissing])
        try cluster.start("worker2")
        try await cluster.run(500)
        try cluster.start("worker3")
        try await cluster.run(10_000)
        let outage = await cluster.controller.events().events.filter { $0.code == "no_quorum" }
        #expect(outage.map(\.kind) == [.alarmRaised, .alarmCleared])
        #expect(outage.map(\.partitions) == [8, 8])
        #expect(outage.last?.durationMs == 27_500)
        #expect(
            outage.map(\.share) == [0.5, 0.5] && outage[0].startedAt != nil
                && outage[0].startedAt == outage[1].startedAt)
        #expect(await cluster.events(.nodeReturned).map(\.node) == ["worker2", "worker3"])
        #expect(await cluster.events(.rereplicationFinished).map(\.code) == ["cancelled"])
    }

    @Test(arguments: [false, true]) func anOutageLastsUntilItsPartitionsHaveLeaders(isLeaderSilent: Bool) async throws {
        var cluster = try await started(3)
        try cluster.stop("worker2", "worker3")
        for index in cluster.nodes.indices { cluster.nodes[index].adjust = { $0.leading = [] } }
        try await cluster.run(10_000)
        try cluster.start("worker2")
        try await cluster.run(5_000)
        #expect(await cluster.controller.events().events.count { $0.code == "no_quorum" } == 1)
        let partitions = try await cluster.map().partitions.indices.map { PartitionID(UInt16($0)) }
        for index in cluster.nodes.indices {
            cluster.nodes[index].adjust = { if isLeaderSilent { ($0.leading, $0.following) = ([], partitions) } }
        }
        try await cluster.run(1_000)
        let outage = await cluster.controller.events().events.filter { $0.code == "no_quorum" }
        #expect(outage.map(\.kind) == [.alarmRaised, .alarmCleared])
        #expect(outage.last?.durationMs == 12_500)
    }

    @Test(arguments: [UInt64(0), 77])
    func aSecondProcessWithANodesNameIsOneIncident(clusterID: UInt64) async throws {
        var cluster = try await started(4)
        var second = FakeCluster.process("worker2", 9)
        (second.cluster, second.mapEpoch) = (clusterID, clusterID)
        cluster.nodes.insert(second, at: 0)
        try await cluster.run(20_000)
        #expect(await cluster.kinds("worker2") == [.nodeJoined, .alarmRaised])
        #expect(await cluster.controller.health().reasonCodes == [.nodeRejected])
        #expect(!cluster.nodes[2].verdicts.contains(.refused))
        cluster.nodes.removeFirst()
        try await cluster.run(4000)
        #expect(await cluster.kinds("worker2") == [.nodeJoined, .alarmRaised, .alarmCleared])
        #expect(await cluster.controller.health().verdict == .ok)
    }

    @Test func aReaderOfALostEventLogReceivesTheNewOne() throws {
        var cluster = try CoreCluster()
        let last = try #require(cluster.core.events().events.last).id
        #expect(cluster.core.events(after: last).events.isEmpty)
        try cluster.loseController()
        try cluster.run(1000)
        #expect(cluster.core.events(after: last).events.map(\.code) == ["first_start", "recovery_needed"])
    }

    @Test func aFinishedDrainIsReported() async throws {
        var cluster = try await started(4)
        try await cluster.controller.drain("worker1")
        let draining = try await cluster.controller.node("worker1")
        #expect(draining.drained == nil && draining.reasonCodes == [.draining])
        try await cluster.run { await $0.kinds().contains(.nodeDrained) }
        let drained = try await cluster.controller.node("worker1")
        #expect(drained.drained == true && drained.reasonCodes == [.drained] && drained.state == .draining)
        try await cluster.controller.undrain("worker1")
        #expect(try await cluster.controller.node("worker1").drained == nil)
    }

    @Test func problemsOfTheControllersHostHaveCodes() throws {
        let core = try CoreCluster().core
        core.note(diskIsFull: true)
        core.note(tokenError: "unreadable")
        #expect(core.health().reasonCodes == [.controllerDiskFull, .controllerTokensStale])
    }

    @Test func timestampsKeepTheirMilliseconds() {
        #expect(ControllerClock.iso8601Text(ofWallMilliseconds: 7) == "1970-01-01T00:00:00.007Z")
        #expect(ControllerClock.iso8601Text(ofWallMilliseconds: 253_402_300_799_999) == "9999-12-31T23:59:59.999Z")
    }
}
