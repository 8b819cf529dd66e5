import KVProtocols
import Testing

@testable import KVController

/// Nodes that `kv scale` admits, and clusters that `kv bootstrap` creates.
@Suite struct ScalingTests {
    private var cluster: CoreCluster

    init() throws { cluster = try CoreCluster() }

    private func verdict(_ index: Int) throws -> HeartbeatReply.Verdict {
        try cluster.core.heartbeat(cluster.heartbeat(index)).verdict
    }

    @Test mutating func anUnlistedNodeNeedsAValidInvitationForAConfiguredNode() throws {
        cluster.fake.nodes.append(FakeCluster.process("worker5", 4))
        #expect(try verdict(4) == .refused)
        _ = try cluster.core.invite("worker5", seconds: 60)
        #expect(try verdict(4) == .refused)
        _ = try cluster.core.invite("worker5", seconds: 1, kind: .configured)
        cluster.fake.clock.advance(1_000)
        #expect(try verdict(4) == .refused)
        _ = try cluster.core.invite("worker5", seconds: 60, kind: .configured)
        #expect(try verdict(4) == .newIdentity)
    }

    @Test mutating func aRemovedNodeReturnsWithItsDirectoryAndANewID() throws {
        let old = cluster.heartbeat(1)
        try cluster.core.remove("worker2")
        try cluster.run(10_000)
        _ = try cluster.core.invite("worker2", seconds: 60)
        #expect(try verdict(1) == .refused)
        _ = try cluster.core.invite("worker2", seconds: 60, kind: .configured)
        try cluster.run(10_000)
        #expect(try verdict(1) == .welcome)
        #expect(cluster.fake.nodes[1].id > old.node)
        #expect(cluster.core.clusterMap?.partitions.contains { $0.contains(cluster.fake.nodes[1].id) } == true)
        #expect(try cluster.core.heartbeat(old).verdict != .welcome)
    }

    @Test(arguments: ["stop", "remove", "undrain"]) mutating func aDeferredRemovalWaitsForAStopARemovalOrAnUndrain(
        for action: String
    ) throws {
        let id = cluster.fake.nodes[1].id
        try cluster.core.remove("worker2", afterStop: true)
        try cluster.run(30_000)
        #expect(try verdict(1) == .welcome)
        #expect(cluster.core.view.state.node(named: "worker2")?.isDrained == true)
        #expect(try cluster.core.heartbeat(cluster.heartbeat(1)).rollout?.obstacle == "this node is being removed")
        switch action {
        case "stop": cluster.fake.nodes[1].isUp = false
        case "remove": try cluster.core.remove("worker2")
        default: try cluster.core.undrain("worker2")
        }
        try cluster.run(10_000)
        let stays = action == "undrain"
        #expect((cluster.core.clusterMap?.node(id) != nil) == stays)
        #expect(cluster.core.clusterMap?.partitions.contains { $0.contains(id) } == stays)
        #expect(try verdict(1) == (stays ? .welcome : .refused))
    }

    /// A pod that is being deleted still runs for a moment.
    @Test(arguments: [0, 2_000]) mutating func anUndrainedNodeThatStopsGetsNoReplicas(after delay: Int) throws {
        let id = cluster.fake.nodes[1].id
        try cluster.core.remove("worker2", afterStop: true)
        try cluster.run(30_000)
        try cluster.core.undrain("worker2")
        if delay > 0 { try cluster.run(delay) }
        cluster.fake.nodes[1].isUp = false
        for _ in 0..<10 {
            try cluster.run(1_000)
            #expect(cluster.core.clusterMap?.partitions.contains { $0.contains(id) } == false)
        }
        cluster.fake.nodes[1].isUp = true
        try cluster.run(30_000)
        #expect(cluster.core.clusterMap?.partitions.contains { $0.contains(id) } == true)
    }

    @Test mutating func aNodeLeavesThroughItsHeartbeatsUnlessTheClusterNeedsIt() throws {
        func leave(_ index: Int) throws -> Departure? {
            var heartbeat = cluster.heartbeat(index)
            heartbeat.isLeaving = true
            return try cluster.core.heartbeat(heartbeat).departure
        }
        let id = cluster.fake.nodes[1].id
        #expect(try cluster.core.heartbeat(cluster.heartbeat(1)).departure == nil)
        #expect(try leave(1)?.state == .draining)
        let rejection = try #require(try leave(2))
        #expect(rejection.state == .rejected && rejection.detail.contains("needs 3 healthy nodes, but 2 would remain"))
        #expect(cluster.core.view.state.node(named: "worker3")?.isDraining == false)
        try cluster.run(30_000)
        #expect(try leave(1) == Departure(.drained))
        #expect(cluster.core.clusterMap?.partitions.contains { $0.contains(id) } == false)
        let error = #expect(throws: ControllerError.self) { try cluster.core.invite("worker2", seconds: 60) }
        #expect("\(try #require(error))".contains("Keep it stopped"))
        cluster.fake.nodes[1].isUp = false
        try cluster.run(10_000)
        #expect(cluster.core.clusterMap?.node(id) == nil)
        #expect(try leave(1) == nil)
    }

    @Test mutating func aRemovalCannotBeDeferredLater() throws {
        try cluster.core.remove("worker2")
        try cluster.core.remove("worker2", afterStop: true)
        try cluster.run(10_000)
        #expect(try verdict(1) == .refused)
    }

    @Test func aMemberCannotBeInvited() {
        #expect(throws: ControllerError.self) { try cluster.core.invite("worker2", seconds: 60, kind: .configured) }
    }

    @Test func aNodeListMayDifferByNamesThatTheControllerKnows() throws {
        func differs(_ change: (inout ControllerSettings) -> Void) throws -> Bool {
            var (settings, heartbeat) = (cluster.fake.settings, cluster.heartbeat(0))
            change(&settings)
            (heartbeat.settingsChecksum, heartbeat.settings) = (settings.checksum, try settings.sharedSettingsJSON())
            return SharedSettings(cluster.fake.settings).differs(from: heartbeat, cluster.core.view)
        }
        #expect(try !differs { $0.nodes.removeLast() })
        #expect(try differs { $0.nodes.append("worker5") })
        #expect(try differs { $0.failAfterMilliseconds += 1 })
        _ = try cluster.core.invite("worker5", seconds: 60, kind: .configured)
        #expect(try !differs { $0.nodes.append("worker5") })
    }

    @Test(arguments: [false, true]) func aChecksumMismatchIsADifferenceOnlyIfNoSettingsTextWillFollow(
        hasControlPort: Bool
    ) {
        var heartbeat = cluster.heartbeat(0)
        (heartbeat.settingsChecksum, heartbeat.settings) = (~cluster.fake.settings.checksum, nil)
        heartbeat.controlAddress = hasControlPort ? "worker1:8000" : nil
        #expect(SharedSettings(cluster.fake.settings).differs(from: heartbeat, cluster.core.view) == !hasControlPort)
    }

    @Test(arguments: [false, true]) func operatorConsentOverridesOnlyTheBootstrapSetting(isClusterRunning: Bool) {
        var settings = cluster.fake.settings
        settings.allowsBootstrap = false
        var founding = Founding(settings, isFounder: true)
        func recordHeartbeat(_ index: Int, mapEpoch: UInt64 = 0) {
            var heartbeat = cluster.heartbeat(index)
            heartbeat.mapEpoch = mapEpoch
            founding.recordHeartbeat(heartbeat, now: 0)
        }
        for index in 0..<3 { recordHeartbeat(index) }
        #expect(founding.awaitedNodes == ["worker4"] && !founding.mayCreateCluster)
        let forbidden = founding
        #expect(founding.allowCreation(now: 0).obstacle.contains("Start worker4"))
        #expect(founding.awaitedNodes == ["worker4"])
        #expect(!founding.isReadyToCreate(now: 60_000))
        recordHeartbeat(3, mapEpoch: isClusterRunning ? 1 : 0)
        #expect(founding.isReadyToCreate(now: 60_000) == !isClusterRunning)
        founding = forbidden
        recordHeartbeat(3)
        #expect(!founding.isReadyToCreate(now: 60_000), "without consent")
    }
}
