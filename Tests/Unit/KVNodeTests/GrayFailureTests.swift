import Dispatch
import KVController
import KVDocuments
import KVProtocols
import KVReplication
import KVTestSupport
import KVPeers
import Logging
import Testing

@testable import KVNode

@Suite(.serialized, .timeLimit(.minutes(3))) struct GrayFailureTests {
    private func start(_ cluster: TestCluster) async throws -> [TestCluster.Member] {
        let members = try cluster.startAll()
        try await eventually("the cluster is healthy") { await cluster.controller.health().verdict == .ok }
        return members
    }

    @Test func hungSyncMakesANodeUnready() {
        #expect(StorageHealth(syncWaitMilliseconds: 4_999).conditions.isEmpty)
        var watch = JournalStallDetector()
        _ = watch.check(appended: 1, durable: 1, now: 1_000)
        for now in stride(from: 1_050 as UInt64, through: 8_000, by: 50) {
            _ = watch.check(appended: 2, durable: 1, now: now)
        }
        let health = StorageHealth(syncWaitMilliseconds: watch.stalledMilliseconds)
        #expect(!health.isReady)
        #expect(health.conditions.map(\.code) == [.diskStalled])
        #expect(health.conditions.first?.milliseconds == 7_000)
        _ = watch.check(appended: 2, durable: 2, now: 8_050)
        #expect(watch.stalledMilliseconds == 0)
    }

    @Test(arguments: [false, true]) func hungFlushMakesANodeUnreadyOnceItsBufferIsFull(isFull: Bool) {
        let health = StorageHealth(hungFlushMilliseconds: 6_000, isBufferFull: isFull)
        #expect(health.conditions.map(\.code) == [.flushStalled])
        #expect(health.isReady != isFull)
    }

    @Test(arguments: [false, true]) func quarantineMakesANodeUnreadyOnlyIfAPeerServes(isRebuilding: Bool) {
        let all = Set((0..<4_096 as Range<UInt16>).map { PartitionID($0) })
        let health = StorageHealth(corruption: CorruptionReport(quarantined: all), isRebuilding: isRebuilding)
        #expect(health.conditions.map(\.code) == [.replicaQuarantined])
        #expect(health.conditions.first?.message.contains("0, 1, 2, 3, 4, 5, 6, 7 and 4088 more") == true)
        #expect(health.isReady != isRebuilding)
    }

    @Test func probeTimesTheSyncOfAnIdleDisk() async throws {
        let disk = DispatchSemaphore(value: 0)
        let probe = DiskProbe(logger: Logger(label: "probe")) {
            disk.wait()
            return 0
        }
        for now in stride(from: 0 as UInt64, through: 10_000, by: 100) { probe.tick(durable: now, now: now) }
        #expect(probe.pendingMilliseconds == 0)
        for now in stride(from: 10_000 as UInt64, through: 20_000, by: 100) { probe.tick(durable: 10_000, now: now) }
        #expect(probe.pendingMilliseconds == 7_000)
        probe.tick(durable: 10_000, now: 90_000)
        #expect(probe.pendingMilliseconds == 7_500, "a paused process is not a hung disk")
        disk.signal()
        try await eventually("the probe returns") { probe.pendingMilliseconds == 0 }
    }

    @Test func quarantineIsReportedInTheStatusAndToTheController() async throws {
        let cluster = try TestCluster(nodes: 1)
        let members = try await start(cluster)
        _ = await members[0].node.core.perform { core in
            core.replicas.step(PartitionID(3), .corrupt)
        }
        let status = await members[0].node.status()
        #expect(status.isReady)
        #expect(status.gauges.first { $0.name == "quarantined_partitions" }?.value == 1)
        #expect(status.counters.first { $0.name == "quarantines" }?.value == 1)
        #expect(status.counters.first { $0.name == "verification_mismatches" }?.value == 0)
        try await eventually("the controller reports it") {
            await cluster.controller.health().conditions?.map(\.code) == ["replica_quarantined"]
        }
        #expect(try await cluster.controller.node("worker1").quarantines == 1)
        try await cluster.end(members)
    }

    @Test func blockedCoreIsReported() async throws {
        let cluster = try TestCluster(nodes: 1)
        let members = try await start(cluster)
        let (node, read) = (members[0].node, DispatchSemaphore(value: 0))
        node.core.enqueue(.perform { _ in read.wait() })
        do {
            defer { read.signal() }
            try await eventually("the controller reports it") {
                await cluster.controller.health().conditions?.map(\.code) == ["event_loop_blocked"]
            }
            let status = await node.status()
            #expect(!status.isReady && status.conditions.map(\.code) == [.eventLoopBlocked])
            #expect(await node.mayBeIsolatedOrBlocked())
        }
        try await eventually("the node recovers") { await cluster.controller.health().conditions == nil }
        #expect(await node.status().isReady)
        #expect(await !node.mayBeIsolatedOrBlocked())
        try await cluster.end(members)
    }

    /// The test fails by its time limit if the watch stays open.
    @Test(arguments: [[0, 1], [0]]) func watchEndsWhenALeaderIsUnreachable(peers: [Int]) async throws {
        let cluster = try TestCluster(nodes: 3, failAfter: 2_000, cuts: peers.map { TestCluster.Cut(from: $0, to: 2) })
        let members = try cluster.startAll()
        func leading(_ index: Int) async -> Int { await members[index].node.status().leading }
        // If the first node starts late, the third can win all its partitions, and the cut prevents a handover.
        try await eventually("the first node leads, or the other two lead everything") {
            let counts = await [leading(0), leading(1), leading(2)]
            return counts[0] > 0 || counts[2] > 0 && counts[1] + counts[2] == TestCluster.partitions
        }
        // On a busy machine, elections can repeat. A watch rightly stays open once the other side leads nothing.
        var hasEnded = false
        while !hasEnded {
            let (watcher, leader) = await leading(0) > 0 ? (members[2], members[0]) : (members[0], members[2])
            try await eventually("the watcher has a map") { await watcher.node.status().mapEpoch > 0 }
            hasEnded = try await withThrowingTaskGroup { group in
                group.addTask { [node = watcher.node] in
                    try await node.watch(WatchRequest(prefix: [], values: true, after: nil)) { _ in }
                    return true
                }
                group.addTask { [node = leader.node] in
                    repeat { try await Task.sleep(for: .milliseconds(100)) } while await node.status().leading > 0
                    return false
                }
                defer { group.cancelAll() }
                return try await group.next() == true
            }
        }
        try await eventually("the node is isolated only if both peers miss it") {
            await members[2].node.status().conditions.map(\.code) == (peers.count == 2 ? [.isolated] : [])
        }
        try await cluster.end(members)
    }

    @Test func partitionIsOverdueUntilItsLeaderResponds() {
        var unfollowed = UnfollowedPartitions()
        unfollowed.markUnfollowed([1, 2], now: 1_000)
        unfollowed.markUnfollowed([1, 2, 3], now: 2_000)
        unfollowed.markFollowed([1])
        #expect(unfollowed.timedOut(now: 3_999).isEmpty)
        #expect(unfollowed.timedOut(now: 4_000) == [2])
    }
}
