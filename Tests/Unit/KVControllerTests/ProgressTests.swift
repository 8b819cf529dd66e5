import KVController
import KVDocuments
import KVPlacement
import KVProtocols
import Testing

/// The progress that operators see during moves, and how much of it survives a controller restart.
@Suite struct ProgressTests {
    @Test func aMoveShowsKeysBytesAndTheTimeLeft() async throws {
        var cluster = try await started(6)
        cluster.syncAfter = 20_000
        try cluster.stop("worker1")
        try await cluster.run { await $0.kinds().contains(.rereplicationStarted) }
        try await cluster.run(5000)
        let response = await cluster.controller.partitions()
        let moving = try #require(response.partitions.first { $0.previous != nil })
        let progress = try #require(moving.progress)
        #expect(200...300 ~= progress.keys)
        #expect(progress.keys + progress.keysLeft == 1000)
        #expect(progress.bytes == progress.keys * 100)
        #expect(14_000...16_000 ~= (try #require(progress.msLeft)))
        let work = try #require(response.work.first)
        #expect((work.kind, work.node, work.partitions, work.partitionsLeft) == ("repair", "worker1", 7, 7))
        #expect(work.keys > 1000 && work.bytes == work.keys * 100)
        #expect(work.msLeft != nil)
        try await cluster.run(until: isHealed)
        #expect(await cluster.controller.partitions().partitions.allSatisfy { $0.progress == nil })
    }

    @Test func progressOfALongMoveIsReportedAtGrowingIntervals() async throws {
        var cluster = try await started(6)
        cluster.syncAfter = 1_000_000
        try cluster.stop("worker1")
        try await cluster.run(100_000)
        let told = await cluster.kinds().count { $0 == .moveProgress }
        #expect(told == 3, "after 10, 30 and 70 seconds")
        let event = try await cluster.last(.moveProgress)
        #expect(event.node == "worker1")
        #expect(event.message.hasPrefix("Re-replication of worker1: 0 of 7 partitions done after 70 s,"))
        #expect(event.partitions == 0)
        #expect(try #require(event.durationMs) >= 70_000)
    }

    @Test func failureReturnAndDrainEventsIncludeCountsAndDurations() async throws {
        var cluster = try await started(6)
        try cluster.stop("worker1")
        try await cluster.run(5000)
        let failed = try await cluster.last(.failureDetected)
        #expect(failed.partitions == 7)
        #expect(3000...3600 ~= (try #require(failed.durationMs)))
        try cluster.start("worker1")
        try await cluster.run(1000)
        let back = try await cluster.last(.nodeReturned)
        #expect(back.partitions == 7)
        #expect(1000...3000 ~= (try #require(back.durationMs)))
        try await cluster.controller.drain("worker2")
        #expect(try await cluster.last(.nodeDraining).partitions == 8)
        try await cluster.run { await $0.kinds().contains(.nodeDrained) }
        let drained = try await cluster.last(.nodeDrained)
        #expect(drained.partitions == 8)
        #expect(drained.keys == 8000)
        #expect(try #require(drained.durationMs) > 1000)
    }

    @Test func extremeMetricsDoNotBlockRepair() async throws {
        var cluster = try await started(6)
        cluster.syncAfter = 4000
        cluster.absurdProgress = true
        for name in ["worker1", "worker2"] { try cluster.change(name) { $0.weight = name == "worker1" ? .max : .min } }
        try cluster.stop("worker3")
        try await cluster.run { await $0.kinds().contains(.rereplicationStarted) }
        try await cluster.run(2000)
        #expect(await cluster.controller.partitions().work.count >= 1)
        try await cluster.run(until: isHealed)
    }

    @Test func aMoveBetweenTwoHeartbeatsIsCountedAtTheMeanPartitionSize() async throws {
        var cluster = try await started(6)
        cluster.syncAfter = 0
        cluster.keysPerNode = 8000
        try await cluster.controller.drain("worker2")
        try await cluster.run { await $0.kinds().contains(.nodeDrained) }
        let keys = try #require(try await cluster.last(.nodeDrained).keys)
        #expect(5000...9000 ~= keys)
    }

    @Test func clearedAlarmsReportTheirDuration() async throws {
        var cluster = try await started(4)
        try cluster.stop("worker1", "worker2")
        try await cluster.run(10_000)
        #expect(await cluster.controller.health().alarm == ["worker1", "worker2"])
        #expect(try await cluster.last(.alarmRaised).partitions == 16)
        try cluster.start("worker1")
        try await cluster.run(1000)
        #expect(5000...8500 ~= (try #require(await cluster.last(.alarmCleared).durationMs)))
        #expect(await cluster.controller.health().alarm == nil)
    }

    @Test func aRestartedControllerReportsTheCompletionOfARepair() async throws {
        var cluster = try await started(6)
        cluster.syncAfter = 4000
        try cluster.stop("worker1")
        try await cluster.run { await $0.kinds().contains(.rereplicationStarted) }
        try await cluster.run(1000)
        try await cluster.restartController()
        #expect(await cluster.controller.partitions().work.first?.partitions == 7)
        try await cluster.run { await $0.kinds("worker1").contains(.rereplicationFinished) }
        let finished = try await cluster.last(.rereplicationFinished)
        #expect(finished.partitions == 7)
        #expect(try #require(finished.durationMs) >= 4000, "from before the restart")
        #expect(await cluster.kinds().count { $0 == .rereplicationStarted } == 1)
        cluster.checkHistory()
    }

    @Test func aDrainContinuesAfterARestart() async throws {
        var cluster = try await started(6)
        cluster.syncAfter = 3000
        try await cluster.controller.drain("worker2")
        try await cluster.run(1000)
        try await cluster.restartController()
        try await cluster.run { await $0.kinds("worker2").last == .nodeDrained }
        #expect(try await cluster.last(.nodeDrained).partitions == 8)
    }

    @Test func aNodeThatReturnsAfterAControllerRestartCancelsItsReplacement() async throws {
        var cluster = try await started(6)
        cluster.syncAfter = 1_000_000
        try cluster.stop("worker1")
        try await cluster.run { try await $0.map().partitions.contains(where: \.isJoint) }
        try await cluster.restartController()
        try cluster.start("worker1")
        try await cluster.run(2000)
        #expect(try await cluster.map().partitions.allSatisfy { !$0.isJoint })
        #expect(try await cluster.controller.node("worker1").replicas == 7)
        #expect(await cluster.kinds("worker1").last == .rereplicationFinished)
    }

    @Test func anAcknowledgedAlarmStaysAcknowledgedAfterARestart() async throws {
        var cluster = try await started(6)
        cluster.syncAfter = 1_000_000
        try cluster.stop("worker1", "worker3", "worker5")
        try await cluster.run(5000)
        try await cluster.controller.acknowledgeAlarm()
        try await cluster.run(500)
        try await cluster.restartController()
        try await cluster.run(15_000)
        #expect(await cluster.controller.health().alarm == nil)
        #expect(await cluster.events(.alarmRaised).count { $0.code == "mass_failure" } == 1)
        // Once the nodes have been up, their next failure raises a new alarm.
        try cluster.start("worker1", "worker3", "worker5")
        try await cluster.run(1000)
        try cluster.stop("worker1", "worker3", "worker5")
        try await cluster.run(5000)
        #expect(await cluster.events(.alarmRaised).count { $0.code == "mass_failure" } == 2)
    }
}
