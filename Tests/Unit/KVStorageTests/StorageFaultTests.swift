import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite(.timeLimit(.minutes(4))) struct StorageFaultTests {
    let place: TestDirectory
    let partition = PartitionID(1)

    init() throws { place = try TestDirectory(isCreated: false) }

    @Test func `a failed sync poisons the storage permanently`() throws {
        let disk = SimulatedDisk()
        let fixture = try StorageFixture(place, disk: disk, backend: FakeBackend())
        let storage = fixture.storage
        try storage.write(partition, try key("a"), 1, "one")
        fixture.sync()
        disk.state.withLock { $0.failsNextSync = true }
        try storage.write(partition, try key("b"), 1, "two")
        fixture.sync()
        #expect(storage.failure?.code == .poisoned)
        let syncs = disk.state.withLock { $0.syncs }
        try storage.write(partition, try key("c"), 1, "three")
        storage.commit()
        storage.tick(nowMilliseconds: 10_000)
        #expect(storage.durablePosition == 1)
        #expect(throws: StorageError.self) { try storage.stop() }
        #expect(disk.state.withLock { $0.syncs } == syncs)
        let again = try StorageFixture(place, disk: disk, backend: FakeBackend())
        #expect(try again.storage.read(partition, try key("a")) != nil)
        #expect(try again.storage.read(partition, try key("c")) == nil)
        try again.storage.stop()
    }

    @Test func `a full disk delays staged writes and loses nothing`() throws {
        let disk = SimulatedDisk()
        let fixture = try StorageFixture(place, disk: disk, backend: FakeBackend())
        let storage = fixture.storage
        disk.state.withLock { $0.isFull = true }
        for number in 0..<10 { try storage.write(partition, try key("k\(number)"), 1, "v") }
        storage.commit()
        fixture.wait { $0.degradation != nil }
        #expect(storage.degradation?.code == .full)
        #expect(storage.durablePosition == 0)
        #expect(storage.failure == nil)
        #expect(try storage.read(partition, try key("k3")) != nil)
        disk.state.withLock { $0.isFull = false }
        fixture.sync()
        #expect(storage.durablePosition == 10)
        fixture.wait { $0.degradation == nil }
        try storage.stop()
    }

    @Test func `stopping on a full disk reports the error and keeps durable writes`() throws {
        let disk = SimulatedDisk()
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, disk: disk, backend: backend)
        try fixture.storage.write(partition, try key("a"), 1, "v")
        fixture.sync()
        disk.state.withLock { $0.isFull = true }
        try fixture.storage.write(partition, try key("b"), 1, "v")
        #expect { try fixture.storage.stop() } throws: { ($0 as? StorageError)?.code == .full }
        disk.state.withLock { $0.isFull = false }
        let again = try StorageFixture(place, disk: disk, backend: backend.reopened())
        #expect(try again.storage.read(partition, try key("a")) != nil)
        try again.storage.stop()
    }

    @Test func `a full backend is retried until it accepts the batch`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        backend.state.withLock {
            $0.failures = [StorageError(.full, "full"), StorageError(.full, "full"), StorageError(.full, "full")]
        }
        try storage.write(partition, try key("a"), 1, "v")
        storage.tick(nowMilliseconds: 1)
        storage.tick(nowMilliseconds: 100)
        fixture.wait { $0.degradation != nil || $0.flushedPosition == 1 }
        fixture.wait { $0.flushedPosition == 1 }
        #expect(storage.degradation == nil)
        #expect(backend.state.withLock { $0.failures.isEmpty })
        #expect(try storage.read(partition, try key("a")) != nil)
        try storage.stop()
    }

    @Test func `a poisoned backend stops the storage, and the journal keeps everything`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        backend.state.withLock { $0.failures = [StorageError(.poisoned, "commit failed")] }
        try storage.write(partition, try key("a"), 1, "v")
        fixture.sync()
        storage.tick(nowMilliseconds: 1)
        storage.tick(nowMilliseconds: 100)
        fixture.wait { $0.failure != nil }
        storage.put(partition, try key("b"), record(try key("b"), 1, "v"), replacing: nil)
        storage.commit()
        #expect(storage.durablePosition == 1)
        #expect { try storage.stop() } throws: { ($0 as? StorageError)?.code == .poisoned }
        let again = try StorageFixture(place, backend: backend.reopened())
        #expect(try again.storage.read(partition, try key("a")) != nil)
        try again.storage.stop()
    }

    @Test func `the overlay reports when it is over its limit`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        backend.isHeld.update { $0 = true }
        for number in 0..<1000 { try storage.write(partition, try key("k\(number)"), 1, "v") }
        #expect(storage.isOverOverlayLimit)
        storage.commit()
        #expect(storage.view.isFlushing)
        backend.isHeld.update { $0 = false }
        fixture.flush()
        #expect(!storage.isOverOverlayLimit)
        // Rewriting one key repeatedly takes no memory, but it takes journal space.
        backend.isHeld.update { $0 = true }
        for number in 0..<7000 { try storage.write(partition, try key("k"), UInt64(number + 2), "v") }
        #expect(storage.isOverOverlayLimit)
        backend.isHeld.update { $0 = false }
        try storage.stop()
    }

    @Test func `with real files and threads, sustained writes survive repeated crashes`() throws {
        var backend = FakeBackend(pageLimit: 1000)
        var settings = StorageFixture.small
        settings.segmentBytes = 256 << 10
        var counter: UInt64 = 0
        for _ in 0..<4 {
            let fixture = try StorageFixture(place, backend: backend, settings: settings)
            let storage = fixture.storage
            let started = counter
            for batch in 0..<80 {
                for _ in 0..<20 {
                    counter += 1
                    try storage.write(PartitionID(UInt16(counter % 4)), try key("k\(counter % 997)"), counter, "v")
                }
                storage.commit()
                storage.tick(nowMilliseconds: UInt64(batch + 1) * 10)
                if batch % 8 == 0 { fixture.wait { $0.durablePosition > started || $0.failure != nil } }
                if storage.isOverOverlayLimit { fixture.wait { !$0.isOverOverlayLimit || $0.failure != nil } }
            }
            fixture.sync()
            #expect(storage.failure == nil)
            #expect(try storage.statistics().journalSyncs > 0)
            fixture.crash()
            backend = backend.reopened()
        }
        let fixture = try StorageFixture(place, backend: backend, settings: settings)
        #expect(fixture.storage.durablePosition == counter)
        for number in (counter - 996)...counter {
            let found = try fixture.storage.version(PartitionID(UInt16(number % 4)), try key("k\(number % 997)"))
            #expect(found?.sequence == number)
        }
        try fixture.storage.stop()
    }
}
