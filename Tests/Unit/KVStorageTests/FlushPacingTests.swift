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
    func `the pause after a batch is eight times its duration, up to its share of the limit`(took: UInt64, rest: UInt64)
    {
        #expect(FlushPacing.pause(afterBatchOf: took, operations: 512, outOf: 5_120) == rest)
    }

    @Test(arguments: [(0, 0), (1, 0), (1, 1), (7, 3)])
    func `no flush pauses longer than the limit`(part: Int, whole: Int) {
        #expect(
            FlushPacing.pause(afterBatchOf: 100_000, operations: part, outOf: whole)
                <= FlushPacing.maxTotalPauseMilliseconds)
    }

    @Test func `pauses between batches are deducted from the pause after the flush`() {
        #expect(FlushPacing.pause(afterFlushOf: 100, pausedMilliseconds: 0) == 800)
        #expect(FlushPacing.pause(afterFlushOf: 500, pausedMilliseconds: 400) == 400)
        #expect(FlushPacing.pause(afterFlushOf: 1_000, pausedMilliseconds: 900) == 0)
        #expect(FlushPacing.pause(afterFlushOf: 60_000, pausedMilliseconds: 1_000) == 3_000)
        // Two clocks need not agree.
        #expect(FlushPacing.pause(afterFlushOf: 10, pausedMilliseconds: 11) == 0)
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
                    position: 30, directoryID: 1, digestSeed: 1, partitionCount: StorageFixture.partitions),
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

    @Test func `a flush pauses between batches so that the journal can use the disk`() throws {
        let found = try flush(.none)
        #expect(found.pausedMilliseconds >= 8 * 19)
        #expect(found.puts == [7, 7, 7, 7, 2])
    }

    @Test func `a flush with a large backlog does not pause`() throws {
        let found = try flush(.high)
        #expect(found.pausedMilliseconds == 0)
        #expect(found.puts == [7, 7, 7, 7, 2])
    }

    @Test func `a flush of the highest urgency uses larger batches`() throws {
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
        fixture.wait { $0.durablePosition == $0.appendedPosition }
        #expect(storage.view.isFlushing)
        return fixture
    }

    @Test func `a flush does not pause once writes have stopped`() throws {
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

    @Test func `the storage raises the flush urgency before it starts to reject writes`() throws {
        let backend = FakeBackend()
        let fixture = try flushing(backend)
        let storage = fixture.storage
        try storage.write(partition, try key("large"), 1, String(repeating: "x", count: 40 << 10))
        #expect(!storage.isOverOverlayLimit)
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
