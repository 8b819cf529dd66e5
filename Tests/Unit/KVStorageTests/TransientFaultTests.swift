import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// The running process recovers from transient faults.
@Suite struct TransientFaultTests {
    private let place: TestDirectory
    private let partition = PartitionID(1)

    init() throws { place = try TestDirectory(isCreated: false) }

    @Test(arguments: [.full, .readOnly, .inUse, .io] as [StorageError.Code])
    func `a batch that the backend rejects is retried until it succeeds`(_ code: StorageError.Code) throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        backend.state.withLock { $0.failures = .init(repeating: StorageError(code, "not now"), count: 10) }
        try storage.write(partition, try Key("a"), 1, "v")
        storage.tick(nowMilliseconds: 1)
        storage.tick(nowMilliseconds: 100)
        fixture.wait { $0.degradation?.code == code }
        fixture.wait { $0.flushedPosition == 1 }
        #expect(storage.degradation == nil && storage.failure == nil)
        let key = try Key("a")
        #expect(backend.state.withLock { $0.content.records[partition]?[key] } != nil)
        try storage.stop()
    }

    @Test func `a backend that hangs in a batch is reported until the batch completes`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        storage.batchTimeout = .zero
        backend.isHeld.update { $0 = true }
        try storage.write(partition, try Key("a"), 1, "v")
        var now: UInt64 = 1
        fixture.wait { storage in
            now += 500
            storage.tick(nowMilliseconds: now)
            return storage.backendHangError != nil
        }
        #expect(storage.degradation?.code == .inUse && storage.failure == nil)
        backend.isHeld.update { $0 = false }
        fixture.wait { storage in
            now += 500
            storage.tick(nowMilliseconds: now)
            return storage.flushedPosition == 1 && storage.degradation == nil
        }
        try storage.stop()
    }

    @Test func `a failed commit is a permanent failure`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        backend.state.withLock { $0.failures = [StorageError(.poisoned, "never again")] }
        try storage.write(partition, try Key("a"), 1, "v")
        storage.tick(nowMilliseconds: 1)
        storage.tick(nowMilliseconds: 100)
        fixture.wait { $0.failure?.code == .poisoned }
        #expect(storage.flushedPosition == 0)
        let error = #expect(throws: StorageError.self) { try storage.stop() }
        #expect(error?.code == .poisoned)
    }

    @Test func `corruption found by a batch does not fail the storage, and data remains readable`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        backend.state.withLock { $0.failures = .init(repeating: StorageError(.damaged, "a bad block"), count: 20_000) }
        try storage.write(partition, try Key("a"), 1, "v")
        storage.tick(nowMilliseconds: 1)
        storage.tick(nowMilliseconds: 100)
        fixture.wait { $0.isCorrupt }
        #expect(storage.failure == nil)
        #expect(try storage.read(partition, try Key("a"))?.value == Array("v".utf8))
        let error = #expect(throws: StorageError.self) { try storage.stop() }
        #expect(error?.code == .damaged)
    }

    @Test func `a backend that another process locks briefly is not reported as degraded`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        backend.state.withLock { $0.failures = .init(repeating: StorageError(.inUse, "not now"), count: 4) }
        try storage.write(partition, try Key("a"), 1, "v")
        storage.tick(nowMilliseconds: 1)
        storage.tick(nowMilliseconds: 100)
        fixture.wait { $0.degradation != nil || $0.flushedPosition == 1 }
        #expect(storage.degradation == nil)
        try storage.stop()
    }

    @Test func `with a blocked backend, the storage accepts writes and is stuck once the overlay is full`()
        throws
    {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        backend.state.withLock { $0.failures = .init(repeating: StorageError(.inUse, "not now"), count: 20_000) }
        try storage.write(partition, try Key("a"), 1, "v")
        storage.tick(nowMilliseconds: 1)
        storage.tick(nowMilliseconds: 100)
        fixture.wait { $0.degradation != nil }
        #expect(!storage.isBackendBlockingWrites)
        for number in 0..<1000 { try storage.write(partition, try Key("k\(number)"), 1, "v") }
        #expect(storage.isBackendBlockingWrites)
        backend.state.withLock { $0.failures = [] }
        fixture.flush()
        #expect(!storage.isBackendBlockingWrites && storage.degradation == nil)
        try storage.stop()
    }

    @Test(arguments: [1, UInt64.max]) func `a backend's estimates cannot stop the node`(number: UInt64) throws {
        let backend = FakeBackend()
        backend.state.withLock {
            $0.metrics = BackendStatistics(
                keys: number, bytesOnDisk: number, bytesFree: number,
                details: [("bytes", 1), ("a", 2), ("a", 3), ("no name", 4)], bytesReusable: number)
        }
        var settings = StorageFixture.small
        settings.reserveBytes = 100
        let storage = try StorageFixture(place, backend: backend, settings: settings).storage
        #expect(try storage.statistics().backend.details.map(\.value) == [2])
        #expect(storage.degradation == nil)
        try storage.stop()
    }

    @Test func `reusable space inside the backend's files counts as free`() throws {
        let backend = FakeBackend()
        var settings = StorageFixture.small
        settings.reserveBytes = 100
        // The disk reports no size, so the backend's value applies.
        let fixture = try StorageFixture(place, disk: SimulatedDisk(), backend: backend, settings: settings)
        let storage = fixture.storage
        var now: UInt64 = 0
        /// Lets the storage evaluate these statistics.
        func look(free: UInt64, reusable: UInt64, notice: String = "") throws {
            backend.state.withLock {
                $0.metrics = BackendStatistics(
                    keys: 0, bytesOnDisk: reusable, bytesFree: free, bytesReusable: reusable, notice: notice)
            }
            let wanted = backend.state.withLock { $0.metrics }
            while true {
                now += 1000
                storage.tick(nowMilliseconds: now)
                if try storage.statistics().backend == wanted { return }
            }
        }
        try look(free: 99, reusable: 0)
        #expect(storage.isDiskLow && storage.degradation?.code == .full)
        try look(free: 99, reusable: 10)
        #expect(storage.isDiskLow, "a quarter more has to be free before it ends")
        try look(free: 99, reusable: 26)
        #expect(!storage.isDiskLow && storage.degradation == nil)
        try look(free: 500, reusable: 0, notice: "a shell reads")
        #expect(!storage.isDiskLow && storage.degradation?.code == .inUse)
        try look(free: 500, reusable: 0)
        #expect(storage.degradation == nil)
        try storage.stop()
    }
}
