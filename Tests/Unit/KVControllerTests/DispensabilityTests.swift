import KVDocuments
import KVPlacement
import KVProtocols
import Testing

@testable import KVController

/// The controller's own conditions for wiping a node. `DispensabilityTests` covers the replicas.
@Suite struct DispensabilityTests {
    private func objection(_ name: String = "worker1", _ change: (inout HealthDocument) -> Void) throws -> String? {
        let core = try CoreCluster().core
        var health = core.health()
        change(&health)
        return Dispensability.objection(toWiping: name, core.view, health: health, rejections: Rejections())
    }

    @Test func aWipeRequiresThatTheControllerCanRebuildTheNode() throws {
        #expect(try objection { _ in } == nil)
        #expect(try objection { $0.verdict = .degraded } == nil)
        #expect(try objection { $0.verdict = .starting } == "the cluster's status is starting")
        #expect(
            try objection {
                ($0.verdict, $0.findings) = (.failed, [HealthFinding(.noQuorum, "a"), HealthFinding(.noLeader, "b")])
            } == "the cluster's status is failed: a")
        #expect(try objection { $0.storable = false } == "the controller cannot save its state")
        #expect(try objection { $0.alarm = ["b", "d"] }?.hasPrefix("b, d failed together") == true)
        #expect(try objection("other") { _ in }?.hasPrefix("other has not joined") == true)
    }

    @Test func aFailedNodeMayBeWipedButARejectedOneMayNot() async throws {
        var cluster = try await started(3)
        try cluster.change("worker1") { $0.isHealthy = false }
        try await cluster.run(2000)
        #expect(await cluster.controller.obstacle(toWiping: "worker1") == nil)
        #expect(
            await cluster.controller.obstacle(toWiping: "worker2") == "worker1, which holds partition 0, is not up")
        try cluster.change("worker1") { $0.cluster += 1 }
        try await cluster.run(500)
        #expect(await cluster.controller.obstacle(toWiping: "worker1")?.hasSuffix("rejects it") == true)
    }
}
