import KVDocuments
import KVProtocols
import KVTestSupport
import Testing

@testable import KVController

/// A member sends heartbeats with extreme numbers and lengths, before, during and after a recovery.
@Suite struct ExtremeHeartbeatTests {
    private static let seeds = TestRun.extremeSeeds ?? 0...149

    @Test func `no heartbeat crashes the controller or exhausts a counter`() throws {
        var (accepted, recoveries) = (0, 0)
        for seed in Self.seeds {
            var cluster = try CoreCluster()
            func run(_ steps: Int) {
                for _ in 0..<steps { accepted += step(&cluster, seed: seed) }
            }
            run(3)
            try cluster.loseController()
            run(2)
            if (try? cluster.core.beginRecovery(RecoveryRequest(acceptsLoss: true))) != nil {
                for _ in 0..<20 {
                    run(1)
                    do {
                        guard try cluster.core.pollRecovery() != nil else { continue }
                        recoveries += 1
                    } catch {}
                    break
                }
            }
            run(3)
            guard let map = cluster.core.clusterMap else { continue }
            let reply = HeartbeatReply(verdict: .welcome, cluster: map.cluster, node: NodeID(1), map: map)
            #expect(throws: Never.self, "seed \(seed)") { try reply.validated() }
            #expect(map.epoch < CounterRange.plausibleLimit + 1 << 41, "seed \(seed)")
            #expect(
                cluster.core.view.state.nextNode < CounterRange.plausibleNodeLimit.rawValue + 1 << 21, "seed \(seed)")
        }
        #expect(accepted > 2 * Self.seeds.count && recoveries > Self.seeds.count / 2)
    }

    @Test(
        arguments: [1 << 61, CounterRange.plausibleLimit, CounterRange.plausibleLimit + 1, CounterRange.limit - 1]
            as [UInt64])
    func `a recovery's epoch exceeds every restored ballot, and implausible ballots are distrusted`(ballot: UInt64)
        throws
    {
        var cluster = try CoreCluster()
        cluster.fake.nodes[1].adjust = { if $0.holdings != nil { $0.holdings?.partitions[0].ballot = ballot } }
        try cluster.loseController()
        try cluster.run(1_000)
        guard ballot > CounterRange.plausibleLimit else {
            #expect(try cluster.recover(RecoveryRequest()).done && cluster.core.clusterMap!.epoch > ballot)
            return
        }
        var request = RecoveryRequest(isDryRun: true)
        #expect(try cluster.recover(request).nodes.first { $0.name == "worker2" }?.state == .unverified)
        (request.isDryRun, request.excluded) = (false, ["worker2"])
        #expect(try cluster.recover(request).done && cluster.core.clusterMap!.epoch < 1 << 41)
    }

    @Test func `out-of-range counters are rejected and statistics are clamped`() throws {
        var heartbeat = try CoreCluster().heartbeat(0)
        (heartbeat.keys, heartbeat.incarnation) = (.max, .max)
        #expect(try heartbeat.validated().keys == 1 << 48)
        heartbeat.holdings = Holdings(
            fence: 0, map: nil,
            partitions: [.init(partition: PartitionID(0), membership: .none, ballot: .max, hasRecords: true)])
        #expect(throws: RangeError.self) { try heartbeat.validated() }
    }

    /// - Returns: 1 if the extreme heartbeat passed the decoder's checks.
    private func step(_ cluster: inout CoreCluster, seed: UInt64) -> Int {
        var accepted = 0
        cluster.fake.clock.advance(500)
        for index in cluster.fake.nodes.indices {
            var heartbeat = cluster.heartbeat(index)
            if index == 1 {
                // Half of the senders change their values over time.
                var random = SplitMix64(
                    seed: seed.isMultiple(of: 2) ? seed : seed << 32 + UInt64(cluster.fake.clock.now))
                let full = complete(heartbeat, holdings: cluster.fake.nodes[index].holdings)
                if let extreme = try? ExtremeJSON.mutate(full, using: &random)?.validated() {
                    (heartbeat, accepted) = (extreme, 1)
                }
            }
            if let reply = try? cluster.core.heartbeat(heartbeat) { cluster.take(reply, at: index) }
        }
        let core = cluster.core
        core.tick(nowMilliseconds: cluster.fake.clock.now)
        _ = (core.snapshot(), try? core.history(.allCases[0], of: nil), try? core.drainPlan("worker2"))
        _ = (try? core.policy(), core.obstacle(toWiping: "worker2"))
        return accepted
    }

    /// Adds the optional fields.
    private func complete(_ heartbeat: Heartbeat, holdings: Holdings) -> Heartbeat {
        var full = heartbeat
        (full.holdings, full.traffic, full.weight, full.wallMilliseconds) = (
            holdings, Traffic(), 100, 1_767_225_600_000
        )
        full.traffic?.disk = Traffic.Disk(size: 100, free: 50)
        (full.certificateEnd, full.caExpiry, full.unflushed, full.bytesReusable) = (1 << 31, 1 << 31, 1, 1)
        (full.bytesReserved, full.bytesFree) = (1, 1)
        (full.unreachable, full.unnamed, full.setAside, full.policy) = ([NodeID(3)], [NodeID(3)], ["old"], .standard)
        full.corruption = CorruptionReport(quarantined: [PartitionID(1)], quarantines: 1, mismatches: 1)
        full.backendChange = BackendChange(id: 1, from: "lmdb", to: "lmdb")
        full.backendChange?.state = .finished
        full.backendChange?.bytesAfter = 1
        full.latency = LatencyReport(milliseconds: 60_000)
        full.latency?.commit = .init(count: 1, p50: 1, p99: 2)
        full.audit = [
            AuditRecord(id: "1", timeMs: 1, action: "a", target: "", token: nil, client: "c", via: nil, outcome: "ok")
        ]
        full.absences = [Absence(nodes: [NodeID(2), NodeID(3)], sinceStart: 9_000, sinceEnd: 1)]
        full.history = [TrafficSample(node: NodeID(3), scale: 0, bucket: 353_445_120, values: [1, 1, 1, 1, 1, 1, 1])]
        if !full.leading.isEmpty { full.leading[0].progress = .init(keys: 1, keysLeft: 1, bytes: 1, bytesLeft: 1) }
        return full
    }
}
