import KVDocuments
import KVProtocols
import Testing

@testable import KVController

@Suite struct ZoneTests {
    /// One letter per node: its zone, or a space for none.
    private func cluster(_ zones: String, _ change: (inout ControllerSettings) -> Void) async throws -> FakeCluster {
        var cluster = try FakeCluster((1...zones.count).map { "worker\($0)" }, partitions: 4)
        for (index, zone) in zones.enumerated() { cluster.nodes[index].zone = zone == " " ? "" : String(zone) }
        change(&cluster.settings)
        try await cluster.restartController()
        return cluster
    }

    @Test func nodesOnASingleMachineDoNotCreateTheCluster() async throws {
        var cluster = try await cluster("aaabc") { $0.isolatesZones = true }
        try cluster.stop("worker4", "worker5")
        try await cluster.run(12_000)
        #expect(await cluster.controller.clusterMap == nil)
        try cluster.start("worker4", "worker5")
        try await cluster.run(3_000)
        #expect(await cluster.controller.health().verdict == .ok)
        await #expect(throws: ControllerError.self) { try await cluster.controller.drain("worker4") }
        try await cluster.controller.drain("worker1")
    }

    @Test func aNewNodeNeedsAZone() async throws {
        var cluster = try await cluster("abc ") { $0.isolatesZones = true }
        try await cluster.run(1_000)
        #expect(cluster.nodes[3].verdicts.last == .refused && cluster.nodes[3].reason.contains("has no zone"))
    }

    @Test func existingReplicasOnOneMachineAreReportedAndKept() async throws {
        var cluster = try await cluster("aab") { _ in }
        for index in 0..<2 { cluster.nodes[index].address = "10.0.0.1:\(8001 + index)" }
        try await cluster.run(3_000)
        #expect(
            await cluster.controller.health().notes.contains { $0.contains("the same host in 4 partitions") })
        cluster.settings.isolatesZones = true
        try await cluster.restartController()
        try await cluster.run(5_000)
        let health = await cluster.controller.health()
        #expect(health.verdict == .ok && health.notes.contains { $0.contains("share a zone in 4 partitions") })
        #expect(try await cluster.map().partitions.allSatisfy { $0.members.count == 3 })
    }

    @Test func noClusterIsCreatedIfBootstrapIsDisabled() async throws {
        var cluster = try await cluster("abc") { $0.allowsBootstrap = false }
        try await cluster.run(12_000)
        #expect(await cluster.controller.clusterMap == nil)
        #expect(await cluster.controller.health().reasons.contains { $0.contains("allow_bootstrap") })
    }

    @Test func zoneIsolationChangesTheSharedSettingsOnlyWhileEnabled() throws {
        var settings = ControllerSettings(cluster: "demo", nodes: four)
        let off: UInt32 = settings.checksum
        #expect(try !settings.sharedSettingsJSON().contains("Zones"))
        settings.isolatesZones = true
        #expect(settings.checksum != off)
        #expect(SharedSettings(settings).applied(to: ControllerSettings(cluster: "demo", nodes: [])).isolatesZones)
    }
}
