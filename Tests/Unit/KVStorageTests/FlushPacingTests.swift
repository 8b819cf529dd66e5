import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite(.timeLimit(.minutes(2))) struct FlushPacingTests {
    private let place: TestDirectory
    private let partition = PartitionID(1)

    init() throws { place = try TestDirectory(isCreated: false) }

    @Test(arguments: [(0, 0), (1, 8), (10, 80), (50, 400), (60, 400), (UInt64.max, 400)] as [(UInt64, UInt64)])
    func `after a batch there is rest for eight times as long, within its share`(took: UInt64, rest: UInt64) {
        #expect(FlushPacing.rest(afterMilliseconds: took, part: 512, of: 5_120) == rest)
    }

    @Test(arguments: [(0, 0), (1, 0), (1, 1), (7, 3)])
    func `no flush rests longer than the bound`(part: Int, whole: Int) {
        #expect(
            FlushPacing.rest(afterMilliseconds: 100_000, part: part, of: whole) <= FlushPacing.longestMilliseconds)
    }

    @Test func `what was rested between batches is not rested again afterwards`() {
        #expect(FlushPacing.rest(afterFlushOf: 100, pausedMilliseconds: 0) == 800)
        #expect(FlushPacing.rest(afterFlushOf: 500, pausedMilliseconds: 400) == 400)
        #expect(FlushPacing.rest(afterFlushOf: 1_000, pausedMilliseconds: 900) == 0)
        #expect(FlushPacing.rest(afterFlushOf: 60_000, pausedMilliseconds: 1_000) == 3_000)
        // Two clocks need not agree.
        #expect(FlushPacing.rest(afterFlushOf: 10, pausedMilliseconds: 11) == 0)
    }

    /// Flushes 30 records whose first batch, of seven, takes 20 ms or more, while changes of the given urgency wait
    /// behind them. Returns how long the flusher rested, and the number of puts in each batch.
    private func flush(_ urgency: FlushPacing.Urgency) throws -> (pausedMilliseconds: UInt64, puts: [Int]) {
        let backend = FakeBackend()
        backend.isHeld.update { $0 = true }
        let isDone = Monitor(false)
        let flusher = try FlusherThread(backend, driver: .threads, retryMilliseconds: 1) { event in
            if case .flushed = event { isDone.update { $0 = true } }
        }
        var generation = OverlayGeneration(partitions: StorageFixture.partitions)
        for number in 0..<30 {
            let name = try key("k\(number)")
            generation.set(1, name, .record(record(name, 1, "v")))
        }
        flusher.start(
            FlushJob(
                generation: generation, digests: [:],
                checkpoint: StorageCheckpoint(
                    position: 30, directory: 1, seed: 1, partitions: StorageFixture.partitions),
                limits: FlushJob.Limits(operations: 7, bytes: 1 << 20)))
        flusher.raiseUrgency(urgency)
        backend.hasBatch.wait { $0 ? () : nil }
        _ = backend.isHeld.wait(milliseconds: 20) { _ in nil as Void? }
        backend.isHeld.update { $0 = false }
        isDone.wait { $0 ? () : nil }
        let pausedMilliseconds = flusher.pausedMilliseconds
        _ = try flusher.finish(abandoning: false)
        return (pausedMilliseconds, backend.putsByBatch)
    }

    @Test func `between its batches a flush leaves the disk to the journal`() throws {
        let found = try flush(.none)
        #expect(found.pausedMilliseconds >= 8 * 19)
        #expect(found.puts == [7, 7, 7, 7, 2])
    }

    @Test func `a flush behind which much waits does not rest`() throws {
        let found = try flush(.high)
        #expect(found.pausedMilliseconds == 0)
        #expect(found.puts == [7, 7, 7, 7, 2])
    }

    @Test func `the most urgent flush takes more at a time`() throws {
        let found = try flush(.highest)
        #expect(found.pausedMilliseconds == 0)
        #expect(found.puts == [7, 23])
    }

    /// A storage during a flush of 30 records, whose backend is held.
    private func flushing(_ backend: FakeBackend) throws -> StorageFixture {
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        storage.tick(nowMilliseconds: 1_000)
        for number in 0..<30 { try storage.write(partition, try key("k\(number)"), 1, "v") }
        backend.isHeld.update { $0 = true }
        storage.tick(nowMilliseconds: 2_000)
        fixture.wait { $0.durable == $0.appended }
        #expect(storage.view.isFlushing)
        return fixture
    }

    @Test func `when nobody writes any more a flush does not rest`() throws {
        let backend = FakeBackend()
        let fixture = try flushing(backend)
        let storage = fixture.storage
        storage.tick(nowMilliseconds: storage.nowMilliseconds + 100)
        backend.hasBatch.wait { $0 ? () : nil }
        _ = backend.isHeld.wait(milliseconds: 20) { _ in nil as Void? }
        backend.isHeld.update { $0 = false }
        fixture.wait { !$0.view.isFlushing }
        #expect(storage.flusher.pausedMilliseconds == 0)
        try storage.stop()
    }

    @Test func `before clients are refused the storage says that it is urgent`() throws {
        let backend = FakeBackend()
        let fixture = try flushing(backend)
        let storage = fixture.storage
        try storage.write(partition, try key("large"), 1, String(repeating: "x", count: 40 << 10))
        #expect(!storage.isOverLimit)
        storage.tick(nowMilliseconds: storage.nowMilliseconds + 1)
        backend.isHeld.update { $0 = false }
        fixture.flush()
        // The first batch also has the digest of the partition before.
        #expect(backend.putsByBatch == [6, 24, 1])
        try storage.stop()
    }
}

extension FakeBackend {
    fileprivate var putsByBatch: [Int] {
        state.withLock { state in
            state.batches.map { batch in
                batch.count { if case .put(_, _, _) = $0 { true } else { false } }
            }
        }
    }
}
