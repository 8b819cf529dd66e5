import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// A backend loses something while its node is down, or just before a crash.
@Suite struct ManifestTests {
    let place: TestDirectory
    let partition = PartitionID(1)

    init() throws { place = try TestDirectory(isCreated: false) }

    private func state(promising counter: UInt64) -> PartitionState {
        PartitionState(
            membership: Membership(initial: [NodeID(1)]), promised: Ballot(counter: counter, node: NodeID(1)),
            purgeEpoch: 0)
    }

    private func filled(_ backend: FakeBackend, level: Int = ClusterLevel.manifests) throws -> StorageFixture {
        let fixture = try StorageFixture(place, backend: backend)
        try fixture.storage.raise(to: level)
        fixture.storage.save(partition, state(promising: 1))
        for number in 0..<5 { try fixture.storage.write(partition, try key("k\(number)"), 5, "v") }
        fixture.flush()
        return fixture
    }

    private func flushPartly(_ storage: NodeStorage, _ backend: FakeBackend) {
        let made = storage.makeFlushJob()
        var job = FlushJob(
            generation: made.generation, digests: made.digests, checkpoint: made.checkpoint,
            limits: FlushJob.Limits(operations: 4))
        job.manifest = made.manifest
        backend.state.withLock { $0.operationsLeft = 7 }
        #expect(throws: StorageError.self) { try job.run(backend) }
    }

    @Test(arguments: [true, false], [ClusterLevel.manifests - 1, ClusterLevel.manifests])
    func `a crash during a flush is not corruption, with or without a manifest`(atomic: Bool, level: Int) throws {
        let backend = FakeBackend(atomic: atomic)
        let fixture = try filled(backend, level: level)
        for number in 0..<9 { try fixture.storage.write(partition, try key("n\(number)"), 6, "v") }
        fixture.sync()
        let expected = fixture.storage.digest(of: partition)
        flushPartly(fixture.storage, backend)
        fixture.crash()
        let again = try StorageFixture(place, backend: backend.reopened())
        #expect(again.storage.digest(of: partition) == expected && again.storage.inconsistentPartitions.isEmpty)
        try again.storage.stop()
    }

    @Test(arguments: [true, false], [true, false])
    func `a crash does not erase the evidence of a lost record`(atomic: Bool, duringFlush: Bool) throws {
        let backend = FakeBackend(atomic: atomic)
        let fixture = try filled(backend)
        for number in 0..<9 { try fixture.storage.write(partition, try key("n\(number)"), 6, "v") }
        fixture.sync()
        let expected = fixture.storage.digest(of: partition).bucketSum
        if duringFlush { flushPartly(fixture.storage, backend) }
        fixture.crash()
        let lost = try key("k2")
        var reopened = backend.reopened()
        reopened.state.withLock { $0.content.records[partition]?[lost] = nil }
        for _ in 0..<2 {
            let again = try StorageFixture(place, backend: reopened)
            #expect(again.storage.digest(of: partition).bucketSum == expected)
            #expect(try again.storage.everything(partition).count == 13)
            try again.storage.stop()
            reopened = reopened.reopened()
        }
    }

    @Test func `records that were reverted together with their digest are detected`() throws {
        let backend = FakeBackend()
        let fixture = try filled(backend)
        let old = backend.state.withLock { $0.content }
        try fixture.storage.write(partition, try key("k1"), 6, "newer")
        try fixture.storage.stop()
        let reopened = backend.reopened()
        reopened.state.withLock {
            $0.content.records = old.records
            $0.content.metadata[.partition(partition)] = old.metadata[.partition(partition)]
        }
        let again = try StorageFixture(place, backend: reopened)
        #expect(again.storage.inconsistentPartitions == [partition])
        try again.storage.stop()
    }

    @Test(arguments: [true, false])
    func `a missing or reverted state is rejected`(isMissing: Bool) throws {
        let backend = FakeBackend()
        let fixture = try filled(backend)
        fixture.storage.save(partition, state(promising: 2))
        try fixture.storage.stop()
        let reopened = backend.reopened()
        reopened.state.withLock {
            $0.content.metadata[.partition(partition)]?[StorageCheckpoint.stateName] =
                isMissing ? nil : PartitionStateCodec.encode(state(promising: 1))
        }
        #expect { _ = try StorageFixture(place, backend: reopened) } throws: { ($0 as? StorageError)?.code == .damaged }
    }

    @Test func `a missing transaction record is corrupt, not absent, until it is replaced`() throws {
        let backend = FakeBackend()
        let fixture = try filled(backend)
        fixture.storage.save(partition, Register(version: record(try key("k"), 9, "").version, entries: []))
        try fixture.storage.stop()
        var reopened = backend.reopened()
        reopened.state.withLock { $0.content.metadata[.partition(partition)]?[BackendRegister.partName(0)] = nil }
        for sequence in [10, 11] as [UInt64] {
            let again = try StorageFixture(place, backend: reopened)
            #expect(throws: StorageError.self) { try again.storage.register(of: partition) }
            try again.storage.write(partition, try key("k1"), sequence, "v")
            try again.storage.stop()
            reopened = reopened.reopened()
        }
    }
}
