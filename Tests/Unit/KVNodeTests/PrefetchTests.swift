import Glibc
import KVMemoryBackend
import KVProtocols
import Synchronization
import Testing

@testable import KVStorage

/// A storage view over a backend whose reads appear to take `latency`. The test runs the pool's reads itself.
@Suite struct PrefetchTests {
    private final class Time: Sendable {
        let now = Atomic<UInt64>(0)
        let latency = Atomic<UInt64>(2_000_000)
    }

    private let partition = PartitionID(0)
    private let time = Time()
    private let backend: any StorageBackend
    private let view: StorageView

    init() throws { try self.init(driver: .caller) }

    private init(driver: WorkerDriver) throws {
        backend = try MemoryBackend.factory.open(
            BackendContext(path: "", partitions: 1, options: ["allow_volatile": .boolean(true)]))
        view = StorageView(backend: backend, partitions: 1, digestSeed: 1)
        let clock = NodeClock(
            monotonicNanoseconds: { [time] in
                time.now.add(time.latency.load(ordering: .relaxed), ordering: .relaxed).newValue
            },
            wallMilliseconds: { 0 })
        view.prefetcher.enable(driver: driver, clock: clock) {}
        for _ in 0..<8 {
            _ = try view.read(partition, key(0))
            _ = try view.scanStep(ScanRequest(partition: partition, limit: 1))
        }
    }

    private func key(_ number: Int) -> Key { Key(unchecked: Array("k\(1_000 + number)".utf8)) }

    private func put(_ number: Int, version: UInt64, bytes: Int = 1) {
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: version)
        let record = Record(key: key(number), version: version, value: Array(repeating: 7, count: bytes))
        view.put(partition, key(number), record, replacing: nil)
    }

    private func flush() throws {
        view.beginFlush()
        if view.flushing.partitions[0].isWiped { try backend.apply([.wipe(partition)]) }
        for item in view.flushing.partitions[0].sorted() {
            switch item.entry {
            case .record(let record): try backend.apply([.put(partition, item.key.key, record)])
            case .purged: try backend.apply([.purge(partition, item.key.key)])
            }
        }
        _ = view.endFlush()
    }

    @discardableResult
    private func prefetch(_ number: Int) -> Bool { view.prefetch(partition, key(number), value: true, lane: .client) }

    private func finishReads() {
        repeat { view.prefetcher.collectCompletedReads() } while view.prefetcher.pool?.runQueuedRead(at: 0) == true
    }

    @Test func prefetchedRecordIsReadFromMemory() throws {
        put(1, version: 1)
        try flush()
        #expect(!prefetch(1))
        finishReads()
        #expect(view.prefetcher.takeMisses().map(\.isDone) == [true])
        try backend.close()
        #expect(try view.read(partition, key(1))?.version.sequence == 1)
    }

    @Test(arguments: [false, true], ["put", "purge", "wipe"])
    func prefetchedRecordNeverHidesANewerWrite(isCollected: Bool, change: String) throws {
        put(1, version: 1)
        try flush()
        #expect(!prefetch(1))
        view.prefetcher.pool?.runQueuedRead(at: 0)
        if isCollected { view.prefetcher.collectCompletedReads() }
        switch change {
        case "put": put(1, version: 2)
        case "purge": view.purge(partition, key(1), replacing: nil)
        default: view.wipe(partition)
        }
        // The backend still has the old record, so this must not fetch it again.
        #expect(prefetch(1))
        try flush()
        finishReads()
        #expect(try view.read(partition, key(1))?.version.sequence == (change == "put" ? 2 : nil))
    }

    @Test(arguments: 1...10) func prefetchedPagesEqualTheCurrentContent(seed: Int) throws {
        var state = UInt64(seed)
        func draw(_ bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % bound
        }
        var model: [Key: UInt64] = [:]
        var served = 0
        for step in 1...UInt64(1_000) {
            let number = draw(30)
            switch draw(8) {
            case 0, 1:
                put(number, version: step)
                model[key(number)] = step
            case 2:
                view.purge(partition, key(number), replacing: nil)
                model[key(number)] = nil
            case 3: try flush()
            case 4: view.prefetcher.pool?.runQueuedRead(at: 0)
            case 5: view.prefetcher.collectCompletedReads()
            default:
                let (after, prefix) = (number < 3 ? nil : key(number), draw(2) == 0 ? [] : Array("k101".utf8))
                let request = ScanRequest(
                    partition: partition, after: after, prefix: prefix, limit: 1 + draw(6), values: false)
                guard let page = try view.scanStepIfReady(request, readAhead: draw(10)) else { continue }
                let expected = model.keys.sorted().filter { $0.bytes.starts(with: prefix) }
                    .filter { key in after.map { $0 < key } ?? true }.filter { key in
                        page.resumeAfter.map { key <= $0 } ?? true
                    }
                #expect(page.entries.map(\.record?.version.sequence) == expected.map { model[$0] })
                served += 1
            }
        }
        #expect(served > 100 && view.prefetcher.completedReadCount > 3)
    }

    @Test func valuesBeyondTheMemoryLimitAreReadFromTheBackend() throws {
        for number in 0..<24 { put(number, version: 1, bytes: 1 << 20) }
        try flush()
        for number in 0..<24 { prefetch(number) }
        finishReads()
        #expect(view.prefetcher.takeMisses().count { $0.response != nil } == 17)
        #expect(prefetch(0))
        #expect(try view.read(partition, key(0))?.value?.count == 1 << 20)
    }

    @Test func readsReturnToTheEventLoopWhenTheBackendIsFastAgain() {
        time.latency.store(5_000, ordering: .relaxed)
        for number in 0..<400 { #expect(!prefetch(number)) }
        #expect(view.prefetcher.pool?.queuedCount == 24)
        finishReads()
        #expect(prefetch(500))
    }

    @Test func hungReadReleasesItsWaitersUntilItReturns() {
        prefetch(1)
        for now in stride(from: UInt64(100), through: 2_200, by: 100) { view.prefetcher.tick(now: now) }
        #expect(view.prefetcher.takeMisses().map(\.isDone) == [true])
        #expect(prefetch(2))
        finishReads()
        view.prefetcher.tick(now: 2_300)
        #expect(!prefetch(2))
    }

    @Test func aLongerLifetimeOutlastsAnEmptyCache() {
        view.prefetcher.keepReads(forAtLeast: 7_500)
        for _ in 0..<2 {
            #expect(!prefetch(1))
            finishReads()
            let now = time.now.load(ordering: .relaxed) / 1_000_000
            view.prefetcher.tick(now: now + 7_000)
            #expect(prefetch(1))
            view.prefetcher.tick(now: now + 8_000)
            time.now.add(8_000_000_000, ordering: .relaxed)
        }
    }

    @Test func readsRunInlineIfNoThreadCanStart() async {
        await #expect(processExitsWith: .success) {
            let test = try PrefetchTests(driver: .threads)
            test.put(1, version: 1)
            try test.flush()
            // The limit does not apply to root.
            var limit = rlimit(rlim_cur: 0, rlim_max: 0)
            try #require(setrlimit(__rlimit_resource_t(__RLIMIT_NPROC.rawValue), &limit) == 0)
            try #require(getuid() != 0 || setuid(65_534) == 0)
            #expect(test.view.prefetcher.isSlow && test.prefetch(1) && !test.view.prefetcher.hasMisses)
            #expect(test.view.prefetcher.poolStartError?.message.hasPrefix("cannot start a thread") == true)
            #expect(try test.view.read(test.partition, test.key(1))?.value == [7])
        }
    }

    @Test func oneVeryLongScanMovesScansOffTheEventLoop() {
        var latency = ReadLatency()
        latency.observeScan(nanoseconds: 50_000_000, entries: 1_024)
        #expect(!latency.isSlow)
        latency.observeScan(nanoseconds: 1_000_000_000, entries: 1_024)
        #expect(latency.isSlow)
    }

    @Test func occasionalPreemptionDoesNotLookLikeASlowDisk() {
        var latency = ReadLatency()
        for read in 0..<10_000 {
            latency.observeLookup(nanoseconds: read % 100 == 0 ? 50_000_000 : 10_000, bytes: 100)
            if latency.isSlow { Issue.record("slow after \(read) reads") }
        }
        for _ in 0..<10 { latency.observeLookup(nanoseconds: 1_000_000, bytes: 100) }
        #expect(latency.isSlow)
    }
}
