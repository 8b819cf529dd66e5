import KVController
import KVDocuments
import KVProtocols
import Testing

@Suite struct BackendChangeTests {
    private func report(_ change: BackendChange, _ cluster: inout FakeCluster) async throws {
        try cluster.change("worker2") { $0.adjust = { $0.backendChange = change } }
        try await cluster.run(1_000)
    }

    private func messages(_ cluster: FakeCluster) async -> [String] {
        await cluster.controller.events(limit: 1_000).events.filter { $0.kind.rawValue.hasPrefix("backend_") }
            .map(\.message)
    }

    @Test func `a backend change is reported as planned work, and once even if the controller restarts`() async throws {
        var cluster = try await started()
        var change = BackendChange(id: 1, from: "lmdb", to: "sqlite")
        (change.percent, change.bytesBefore) = (40, 3 << 20)
        try await report(change, &cluster)
        let health = await cluster.controller.health()
        #expect(health.verdict == .ok)
        #expect(health.notes == ["worker2 is changing its backend from lmdb to sqlite: 40% done"])
        (change.state, change.bytesAfter) = (.finished, 1_536)
        try await report(change, &cluster)
        #expect(await cluster.controller.health().notes == [])
        try await cluster.run(1_000)
        try await cluster.restartController()
        try await cluster.run(1_000)
        #expect(
            await messages(cluster) == [
                "worker2 is changing its backend from lmdb to sqlite",
                "worker2 has finished changing its backend from lmdb to sqlite: 3 MiB before, 1.5 KiB now",
            ])
    }

    @Test func `a compaction request is repeated until its node has started it`() async throws {
        var cluster = try await started()
        #expect(try await cluster.controller.compact("worker2"))
        #expect(try await cluster.beat(cluster.index("worker1"))?.compaction == nil)
        let id = try #require(try await cluster.beat(cluster.index("worker2"))?.compaction)
        cluster.clock.advance(1)
        #expect(try await !cluster.controller.compact("worker2"), "a repetition is not audited")
        #expect(try await cluster.beat(cluster.index("worker2"))?.compaction == id)
        try await report(BackendChange(id: id, from: "lmdb", to: "lmdb"), &cluster)
        #expect(try await cluster.beat(cluster.index("worker2"))?.compaction == nil)
        let busy = await #expect(throws: ControllerError.self) { try await cluster.controller.compact("worker2") }
        #expect(busy?.message == "worker2 is compacting its lmdb backend: 0% done. Wait until it has finished.")
    }

    @Test func `compaction is rejected for a node that is down`() async throws {
        var cluster = try await started()
        try cluster.change("worker1") { $0.isUp = false }
        try await cluster.run(10_000)
        let down = await #expect(throws: ControllerError.self) { try await cluster.controller.compact("worker1") }
        #expect(down?.message == "worker1 is not up. kv status shows the steps")
    }

    @Test func `status advises a migration`() async throws {
        var cluster = try await started()
        try cluster.change("worker3") { $0.adjust = { $0.gainsFromMigration = true } }
        try await cluster.run(1_000)
        #expect(await cluster.controller.health().notes.first?.hasSuffix("kv backend compact worker3") == true)
    }
}
