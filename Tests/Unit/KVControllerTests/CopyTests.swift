import KVDocuments
import KVProtocols
import Testing

@testable import KVController

/// Processes on copied data directories, nodes of other clusters, and removed nodes.
@Suite struct CopyTests {
    private var cluster: CoreCluster

    init() throws { cluster = try CoreCluster() }

    /// A heartbeat of worker2, or of its next process, 100 ms later.
    private func send(isNext: Bool, sentAgo: UInt64 = 0, _ change: (inout Heartbeat) -> Void = { _ in }) throws
        -> HeartbeatReply
    {
        cluster.fake.clock.advance(100)
        var heartbeat = cluster.heartbeat(1)
        heartbeat.wallMilliseconds = UInt64(cluster.fake.clock.clock.wall()) - sentAgo
        if isNext { (heartbeat.boot, heartbeat.isUnconfirmed) = (heartbeat.boot + 1, true) }
        change(&heartbeat)
        return try cluster.core.heartbeat(heartbeat)
    }

    @Test(arguments: [false, true]) mutating func aCopyOfANodeIsRejectedAndReported(isOutdated: Bool) throws {
        let map = cluster.core.clusterMap
        let change = { (heartbeat: inout Heartbeat) in
            (heartbeat.address, heartbeat.mapEpoch) = ("staging:1", 99)
            if isOutdated { heartbeat.durable = 1 }
        }
        let first = try send(isNext: true, change)
        #expect(first.suspendsLinks == true && (isOutdated ? first.verdict == .refused : first.isRelay == true))
        #expect(try send(isNext: false).verdict == .welcome)
        #expect(try send(isNext: true, change).isCopy == true)
        let health = cluster.core.health()
        #expect(health.reasons.count == 1 && health.reasons[0].contains("staging:1, runs on a copy"))
        try cluster.run(4_000)
        #expect(cluster.core.health().verdict == .ok && cluster.core.clusterMap == map)
        cluster.fake.clock.advance(60_000)
        #expect(try send(isNext: true) { $0.isCopy = true }.verdict == .refused, "although the original is silent")
    }

    @Test func aQuickRestartIsNotMistakenForARejectedCopyWithItsAddress() throws {
        _ = try send(isNext: true)
        _ = try send(isNext: false)
        #expect(try send(isNext: true).isCopy == true)
        _ = try send(isNext: false)
        #expect(try send(isNext: true) { $0.isCopy = true }.verdict == .refused)
        let restarted = try send(isNext: true)
        #expect(restarted.isCopy == nil && restarted.isRelay == true)
        #expect(try send(isNext: true) { $0.isUnconfirmed = nil }.map?.node(named: "worker2")?.boot == 2)
    }

    @Test func neitherALateHeartbeatNorAClockStepMakesARestartACopy() throws {
        _ = try send(isNext: false)
        #expect(try send(isNext: true, sentAgo: 150).isRelay == true)
        #expect(try send(isNext: true).isRelay == true)
        _ = try send(isNext: false, sentAgo: 400)
        #expect(try send(isNext: true).isRelay == true)
        let linked = try send(isNext: true) { $0.isUnconfirmed = nil }
        #expect(linked.isRelay == nil && linked.map?.node(named: "worker2")?.boot == 2)
    }

    @Test func aNodeThatAnnouncedItsStopCanRestartImmediatelyAtANewAddress() throws {
        _ = try send(isNext: false) { $0.isStopping = true }
        #expect(try send(isNext: true) { $0.address = "new:1" }.map?.node(named: "worker2")?.address == "new:1")
    }

    @Test func heartbeatsFromAnotherClusterAreReported() throws {
        _ = try send(isNext: false) { ($0.name, $0.cluster) = ("extra", 7) }
        #expect(cluster.core.health().notes.contains { $0.contains("arriving from extra (cluster ID 7)") })
    }

    @Test mutating func aRemovedNameNeedsAValidInvitation() throws {
        try cluster.core.remove("worker2")
        try cluster.run(10_000)
        cluster.fake.nodes[1].empty(incarnation: 77)
        _ = try cluster.core.invite("worker2", seconds: 1)
        cluster.fake.clock.advance(1_000)
        #expect(try send(isNext: false).reason.contains("kv invite worker2"))
        _ = try cluster.core.invite("worker2", seconds: 60)
        #expect(try send(isNext: false).verdict == .newIdentity)
        try cluster.core.remove("worker2")
        #expect(try send(isNext: false).verdict == .refused)
    }

    @Test mutating func aRemovedNodeCannotPauseChanges() throws {
        try cluster.core.remove("worker2")
        try cluster.run(10_000)
        #expect(try send(isNext: false) { $0.mapEpoch = 1_000 }.verdict == .refused)
        #expect(!cluster.core.health().recoveryNeeded)
    }

    @Test mutating func aRecoveryRemembersRemovedNames() throws {
        try cluster.core.remove("worker2")
        try cluster.run(10_000)
        cluster.fake.nodes[1].isUp = false
        try cluster.run(4_000)
        try cluster.core.beginRecovery(RecoveryRequest(acceptsLoss: true, restored: ["worker1"]))
        var result: RecoveryDocument?
        for _ in 0..<20 where result == nil {
            try cluster.run(500)
            result = try cluster.core.pollRecovery()
        }
        #expect(result?.done == true)
        cluster.fake.nodes[1].empty(incarnation: 77)
        #expect(try send(isNext: false).reason.contains("was removed"))
    }
}
