import KVController
import KVDocuments
import KVPlacement
import KVProtocols
import Testing

/// A wrong clock is reported, whichever process it belongs to, and no other process is blamed.
@Suite struct ClockTests {
    private static let hour = 3_600_000

    /// Sets the nodes' clocks ahead of the controller's by these numbers of milliseconds, in order of node.
    private func setClocks(_ cluster: inout FakeCluster, _ ahead: [Int]) {
        for (index, ahead) in ahead.enumerated() {
            cluster.nodes[index].adjust = { [clock = cluster.clock.clock] in
                $0.wallMilliseconds = UInt64(clock.wall() + ahead)
            }
        }
    }

    private func reasons(_ ahead: [Int]) async throws -> [String] {
        var cluster = try await started(ahead.count)
        setClocks(&cluster, ahead)
        try await cluster.run(1_000)
        return await cluster.controller.health().reasons
    }

    @Test func theNodeWithTheWrongClockIsReported() async throws {
        let ahead = try await reasons([0, Self.hour, 40])
        #expect(ahead.count == 1)
        #expect(ahead.first?.hasPrefix("The clock of worker2 is 3600 s ahead, so keys") == true)
        let behind = try await reasons([-Self.hour, 0, -40])
        #expect(behind.count == 1 && behind.first?.contains("worker1 is 3600 s behind") == true)
        #expect(try await reasons([1_500, 0, -400]).isEmpty)
    }

    @Test func theControllersOwnClockIsAlsoChecked() async throws {
        let reasons = try await reasons([Self.hour, Self.hour + 30, Self.hour])
        #expect(
            reasons.count == 1 && reasons.first?.hasPrefix("The clock of the controller is 3600 s behind") == true)
    }

    @Test func theNodeThatRunsTheControllerHasOneVote() {
        var offsets = ClockOffsets()
        let nodes = [NodeID(1), NodeID(2), NodeID(3)]
        for (node, offset) in zip(nodes, [0, -Self.hour, -Self.hour]) { offsets.record(node, offset: offset, now: 0) }
        let found = offsets.deviations(of: nodes, isControllerEmbedded: true, toleranceMilliseconds: 2_000)
        #expect(found.map(\.node) == [NodeID(1)])
        #expect(found.allSatisfy { $0.hasMajority && $0.milliseconds == Self.hour })
    }

    @Test func noClockIsBlamedIfNoMajorityAgrees() async throws {
        let reasons = try await reasons([0, Self.hour, Self.hour])
        #expect(reasons.count == 2 && reasons.allSatisfy { $0.contains("one of them is wrong") })
    }

    @Test func correctingAClockClearsTheAlarmWithoutARestart() async throws {
        var cluster = try await started(3)
        setClocks(&cluster, [0, Self.hour, 0])
        try await cluster.run(1_000)
        #expect(await cluster.events(.alarmRaised).count == 1)
        setClocks(&cluster, [0, 0, 0])
        try await cluster.run(5_000)
        #expect(await cluster.controller.health().reasons.isEmpty)
        #expect(await cluster.events(.alarmCleared).count == 1)
    }

    /// A delayed heartbeat carries an old time.
    @Test func aDelayedHeartbeatIsNotClockSkew() async throws {
        var cluster = try await started(3)
        setClocks(&cluster, [0, 0, 0])
        try await cluster.run(1_000)
        setClocks(&cluster, [0, -9_000, 0])
        try await cluster.beat(1)
        #expect(await cluster.controller.health().reasons.isEmpty)
    }

    /// The first heartbeat after a silence may have been sent before it, by a process that has crashed since.
    /// - Parameters:
    ///   - before: how far worker2's clock is ahead before the silence, in milliseconds.
    ///   - after: how far it appears to be ahead in the next heartbeat.
    @Test(arguments: [(0, -9_000, false), (hour, 0, false), (-hour, 0, false), (0, hour, true), (-hour, -hour, true)])
    func oneLateHeartbeatAfterASilenceIsNotClockSkew(before: Int, after: Int, isReported: Bool) async throws {
        var cluster = try await silenceWorker2(clockAhead: before)
        setClocks(&cluster, [0, after, 0])
        try await cluster.beat(1)
        #expect(await cluster.controller.health().reasons.contains { $0.contains("The clock of") } == isReported)
    }

    @Test func aClockThatFallsBehindDuringASilenceIsReported() async throws {
        var cluster = try await silenceWorker2(clockAhead: 0)
        setClocks(&cluster, [0, -Self.hour, 0])
        cluster.nodes[1].isUp = true
        try await cluster.run(3_000)
        #expect(await cluster.controller.health().reasons.contains { $0.contains("worker2 is 3600 s behind") })
    }

    private func silenceWorker2(clockAhead: Int) async throws -> FakeCluster {
        var cluster = try await started(3)
        setClocks(&cluster, [0, clockAhead, 0])
        try await cluster.run(5_000)
        cluster.nodes[1].isUp = false
        try await cluster.run(9_000)
        return cluster
    }
}
