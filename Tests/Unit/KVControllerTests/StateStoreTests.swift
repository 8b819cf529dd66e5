import KVDocuments
import KVProtocols
import Testing

@testable import KVController

@Suite struct StateStoreTests {
    private let backend = FakeBackend()
    private let clock = FakeClock()

    private func open() throws -> StateStore {
        try StateStore(
            ControllerStore(backend: backend), initial: ControllerState(cluster: 1, name: "demo"),
            logger: FakeCluster.silent, clock: clock.clock)
    }

    @Test func aCommitIsDurableOrHasNoEffect() throws {
        let store = try open()
        backend.fail(with: StorageError(.poisoned, "broken"))
        #expect(throws: ControllerError.self) { try store.commit { state, _ in state.nextNode = 5 } }
        #expect(store.state.nextNode == 1 && store.saveFailure != nil)
        backend.fail(with: nil)
        try store.commit { state, _ in state.nextNode = 6 }
        #expect(try open().state.nextNode == 6)
        #expect(store.saveFailure == nil)
    }

    @Test func aDeferredChangeIsSavedWhenDue() throws {
        let store = try open()
        store.updateAndSaveLater { $0.name = "later" }
        store.saveIfDue(now: clock.now + 2999)
        #expect(try open().state.name == "demo")
        store.saveIfDue(now: clock.now + 3000)
        #expect(try open().state.name == "later")
    }

    @Test func onlyAFullStateReplacementIsSavedWhileCommitsAreRejected() throws {
        let store = try open()
        store.setCommitVeto { ControllerError(.unavailable, "outdated") }
        #expect(throws: ControllerError.self) { try store.commit { _, _ in } }
        store.updateAndSaveLater { $0.name = "later" }
        store.flush()
        #expect(try open().state.name == "demo")
        var map = try CoreCluster().core.view.currentMap()
        map.epoch = 500
        try store.installRecovery(ControllerState(cluster: map.cluster, name: "recovered"), map: map)
        #expect(try open().clusterMap == map)
        #expect(try open().state.format == ClusterLevel.newest)
    }
}
