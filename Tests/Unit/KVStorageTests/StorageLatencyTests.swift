import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct StorageLatencyTests {
    private final class Time: Sendable {
        let now = Atomic<UInt64>(0)
    }

    private let partition = PartitionID(0)
    /// Advances by 4 µs whenever it is read, so every operation takes that long.
    private let clock: NodeClock

    init() {
        let time = Time()
        clock = NodeClock(
            monotonicNanoseconds: { time.now.add(4_000, ordering: .relaxed).newValue }, wallMilliseconds: { 0 })
    }

    private func operations(_ count: Int) -> DurationHistogram {
        (0..<count).reduce(into: DurationHistogram()) { histogram, _ in histogram.record(4_000) }
    }

    @Test func `only successful commits are counted, with their operations`() throws {
        let (backend, name) = (FakeBackend(), try key("a"))
        let timer = CommitTimer(backend, clock: clock)
        try timer.apply([.put(partition, name, record(name, 1, "v")), .purge(partition, name)])
        try timer.apply([.wipe(partition)])
        backend.state.withLock { $0.operationsLeft = 0 }
        #expect(throws: StorageError.self) { try timer.apply([.wipe(partition)]) }
        #expect(timer.totals.times == operations(2))
        #expect(timer.totals.operations == 3)
    }

    @Test func `syncs and backend lookups are counted, but not scans or buffered keys`() throws {
        let directory = try DataDirectory(path: "/data", backendType: "fake", disk: SimulatedDisk(), newIdentity: 7)
        let storage = try NodeStorage(
            directory: directory, backend: FakeBackend(), partitions: 1, settings: StorageFixture.small,
            driver: .caller,
            clock: clock
        ) { _ in }
        try storage.write(partition, try key("buffered"), 1, "v")
        storage.commit()
        try storage.journal.drain()
        #expect(storage.latency.journalSyncs == operations(1))

        let before = storage.latency.reads
        _ = try storage.view.read(partition, try key("buffered"))
        _ = try storage.view.scanStep(ScanRequest(partition: partition, limit: 1))
        #expect(storage.latency.reads == before)
        _ = try storage.view.read(partition, try key("absent"))
        _ = try storage.prefetcher.version(partition, try key("absent"))
        #expect(storage.latency.reads.since(before) == operations(2))
    }
}
