import KVController
import KVDocuments
import KVProtocols
import Testing

/// Planned changes are not reported as faults, and faults are not reported as planned changes.
@Suite struct VerdictTests {
    /// Lets time pass with staggered heartbeats, as in reality. Between two heartbeats, a partition whose leadership is
    /// being transferred seems to have no leader. Returns every health status, with its reasons.
    private func verdicts(_ cluster: inout FakeCluster, milliseconds: Int) async throws -> Set<String> {
        var seen: Set<String> = []
        for step in 0..<(milliseconds / 100) {
            cluster.clock.advance(100)
            for index in cluster.nodes.indices where cluster.nodes[index].isUp && step % 5 == index % 5 {
                try await cluster.beat(index)
                await seen.insert(Self.text(cluster.controller.health()))
            }
            await cluster.controller.tick(nowMilliseconds: cluster.clock.now)
            await seen.insert(Self.text(cluster.controller.health()))
        }
        return seen
    }

    private static func text(_ health: HealthDocument) -> String {
        ([health.verdict.rawValue] + health.reasons).joined(separator: "; ")
    }

    @Test func drainingAndUndrainingANodeKeepsTheClusterHealthy() async throws {
        var cluster = try await started()
        try await cluster.controller.drain("worker2")
        #expect(try await verdicts(&cluster, milliseconds: 30_000) == ["ok"])
        #expect(try await cluster.controller.node("worker2").replicas == 0)
        try await cluster.controller.undrain("worker2")
        #expect(try await verdicts(&cluster, milliseconds: 30_000) == ["ok"])
        #expect(try await cluster.controller.node("worker2").replicas > 0)
    }

    @Test func aStoppedNodeIsAFaultUntilItIsBack() async throws {
        var cluster = try await started()
        try cluster.change("worker3") { $0.adjust = { $0.isStopping = true } }
        try await cluster.run(500)
        #expect(await cluster.controller.health().reasons.first == "worker3 is stopping")
        try cluster.stop("worker3")
        #expect(try await verdicts(&cluster, milliseconds: 6_000).allSatisfy { $0.hasPrefix("degraded") })
        let health = await cluster.controller.health()
        #expect(health.reasons.first == "worker3 is down: It was stopped 6.0 s ago.")
        #expect(health.reasonCodes == [.nodeDown, .underReplicated])
        try cluster.change("worker3") { ($0.isUp, $0.adjust) = (true, { _ in }) }
        try await cluster.run(500)
        #expect(try await verdicts(&cluster, milliseconds: 3_000) == ["ok"])
        #expect(await cluster.controller.health().notes.isEmpty)
    }

    @Test func aPartitionThatStaysWithoutALeaderIsAFault() async throws {
        var cluster = try await started()
        for name in four {
            try cluster.change(name) { $0.adjust = { $0.leading.removeAll { $0.partition.rawValue == 7 } } }
        }
        try await cluster.run(1_000)
        #expect(await cluster.controller.health().verdict == .ok)
        #expect(await cluster.controller.partitions().summary.moving == 1)
        try await cluster.run(4_000)
        let health = await cluster.controller.health()
        #expect(health.verdict == .degraded && health.reasons == ["Partitions without a leader: 1"])
        #expect(health.partitions.leaderless == 1)
    }

    /// The partition's elections succeed, but it serves nothing in between.
    @Test func aPartitionWithOnlyBriefLeadershipsIsAFault() async throws {
        var cluster = try await started()
        var seen: Set<String> = []
        for round in 0..<20 {
            let hasLeader = round % 4 == 0
            for name in four {
                try cluster.change(name) {
                    $0.adjust = { if !hasLeader { $0.leading.removeAll { $0.partition.rawValue == 7 } } }
                }
            }
            seen.formUnion(try await verdicts(&cluster, milliseconds: 500))
        }
        #expect(seen.contains("degraded; Partitions without a leader: 1"))
    }

    /// Two of three nodes are gone, but still count as up. Keys cannot be served, whatever was planned.
    @Test func membersThatCannotElectALeaderAreAFaultBeforeTheyAreMarkedDown() async throws {
        var cluster = try await started(3)
        let others = cluster.nodes.prefix(2).map(\.id)
        // Their last heartbeats report that they no longer lead any partition.
        for index in 0..<2 {
            cluster.nodes[index].adjust = { $0.leading = [] }
            try await cluster.beat(index)
            cluster.nodes[index].isUp = false
        }
        try cluster.change("worker3") {
            $0.adjust = {
                $0.leading = []
                $0.unreachable = others
            }
        }
        try await cluster.run(2_000)
        let health = await cluster.controller.health()
        #expect(health.verdict == .degraded && health.reasons == ["Partitions without a leader: 16"])
        try await cluster.run(2_000)
        #expect(await cluster.controller.health().verdict == .failed)
    }

    @Test func aLinkThatStaysDownIsAFault() async throws {
        var cluster = try await started()
        let other = cluster.nodes[1].id
        try cluster.change("worker3") { $0.adjust = { $0.unreachable = [other] } }
        try await cluster.run(2_000)
        #expect(await cluster.controller.health().verdict == .ok)
        try await cluster.run(4_000)
        let reasons = await cluster.controller.health().reasons
        #expect(reasons.count == 1 && reasons.first?.contains("worker3 cannot connect to worker2 at") == true)
    }

    @Test func aNewlyStartedControllerReportsStarting() async throws {
        var cluster = try await started()
        try await cluster.restartController()
        #expect(await cluster.controller.health().verdict == .starting)
        #expect(try await verdicts(&cluster, milliseconds: 3_000).subtracting(["starting"]) == ["ok"])
    }

    @Test func aNodeThatIsAddedToTheMembershipIsAwaitedForAMinute() async throws {
        var cluster = try await started()
        await cluster.controller.flush()
        var settings = cluster.settings
        settings.nodes.append("worker5")
        cluster.controller = try Controller(
            settings: settings, backend: cluster.backend, logger: FakeCluster.silent, clock: cluster.clock.clock)
        try await cluster.run(30_000)
        let health = await cluster.controller.health()
        #expect(health.verdict == .ok && health.notes.contains { $0.hasPrefix("worker5 is configured") })
        try await cluster.run(31_000)
        #expect(await cluster.controller.health().verdict == .degraded)
    }

    @Test func aCertificateThatExpiresSoonIsANoteNotAFault() async throws {
        var cluster = try await started()
        let now = cluster.clock.clock.wall() / 1_000
        try cluster.change("worker1") { $0.adjust = { $0.certificateEnd = UInt64(now + 20 * 86_400) } }
        try cluster.change("worker2") { $0.adjust = { $0.certificateEnd = UInt64(now + 40 * 86_400) } }
        try cluster.change("worker3") { $0.adjust = { $0.certificateEnd = UInt64(now - 86_400) } }
        try await cluster.run(1_000)
        let health = await cluster.controller.health()
        let notes = health.notes.filter { $0.contains("certificate") }
        #expect(notes.count == 2 && notes.allSatisfy { $0.contains("kv security init") }, "\(notes)")
        #expect(notes.contains { $0.contains("worker3 expired") })
        #expect(health.verdict == .ok)
    }
}
