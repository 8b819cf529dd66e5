import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct ScrubberTests {
    let backend = FakeBackend()
    let reports = Reports()

    init() throws {
        for number in 0..<40 { try put("k\(number)", partition: number % 3) }
        for partition in 0..<3 { try storeDigest(of: partition) }
    }

    private func storeDigest(of partition: Int) throws {
        let id = PartitionID(UInt16(partition))
        let content = backend.state.withLock { $0.content.records[id] ?? [:] }
        try backend.apply([
            .metadata(.partition(id), StorageCheckpoint.digestName, DigestCodec.encode(digest(of: content)))
        ])
    }

    private func put(_ name: String, partition: Int, value: String? = "value") throws {
        let key = try key(name)
        try backend.apply([.put(PartitionID(UInt16(partition)), key, record(key, 1, value))])
    }

    private func corrupt(_ name: String) throws {
        let key = try key(name)
        backend.state.withLock { _ = $0.corrupt.insert(key) }
    }

    private func scrubber(
        _ other: (any StorageBackend)? = nil, first: Int = 0, rate: Int = 1 << 20, pass: UInt64 = 0,
        isFlushing: @escaping @Sendable () -> Bool = { false }
    ) -> Scrubber {
        Scrubber(
            other ?? backend, partitions: 4, firstPartition: first, seed: StorageFixture.seed,
            limits: Scrubber.Limits(bytesPerSecond: rate, passIntervalMilliseconds: pass), isFlushing: isFlushing
        ) { [reports] in reports.append($0) }
    }

    @Test(arguments: 0..<4)
    func `corruption in a record that no client reads is found within one pass`(first: Int) throws {
        try corrupt("k7")
        try corrupt("k20")
        var scrubber = scrubber(first: first)
        let clock = ManualClock()
        clock.finishPass(&scrubber)
        #expect(reports.corrupt == [try key("k20"), try key("k7")])
        #expect(reports.passes.map(\.corrupt) == [2])
        #expect(reports.inconsistent.isEmpty, "what is damaged is not gone")
        #expect(scrubber.metrics.records == 38)
        #expect(scrubber.metrics.bytes == 38 * 5 + 105)
        clock.finishPass(&scrubber)
        #expect(reports.corrupt.count == 4, "what was not repaired is found again")
        #expect(scrubber.metrics.passes == 2)
    }

    @Test func `reads stay within the rate limit, which counts both records and bytes`() throws {
        try put("large", partition: 3, value: String(repeating: "v", count: 300_000))
        let rate = 100_000
        var scrubber = scrubber(rate: rate)
        let clock = ManualClock()
        while scrubber.metrics.passes < 2 {
            clock.advance(&scrubber)
            let cost = Int(scrubber.metrics.records) * Scrubber.recordCost + Int(scrubber.metrics.bytes)
            // One page is read in advance, and charged afterwards.
            let ahead = 300_000 + 64 * Scrubber.recordCost
            #expect(cost <= Int(clock.now) * rate / 1000 + ahead)
        }
        // 82 records at 8 KiB, twice the large one, and partitions that are empty cost something too.
        #expect(clock.now >= UInt64((82 * Scrubber.recordCost + 600_000) * 1000 / rate) - 7_000)
    }

    @Test func `passes are a minimum interval apart, however little there is to read`() throws {
        var scrubber = scrubber(rate: 1 << 30, pass: 60_000)
        let clock = ManualClock()
        clock.finishPass(&scrubber)
        #expect(clock.now < 10_000)
        let records = scrubber.metrics.records
        #expect(scrubber.step(now: 59_999) == .wait(1))
        #expect(scrubber.metrics.records == records)
        #expect(scrubber.step(now: 60_000) == .worked)
    }

    @Test func `a record that changes while its page is read is not reported as corrupt`() throws {
        let partition = PartitionID(1)
        let key = try key("k1")
        let changes: [[StorageOperation]] = [
            [.put(partition, key, record(key, 2, "new"))], [.put(partition, key, record(key, 2, nil))],
            [.purge(partition, key)], [.wipe(partition)],
        ]
        for change in changes {
            let moving = MovingBackend(backend)
            moving.afterScan.withLock { hook in
                hook = { [backend] page in
                    // The page was torn, so the entry looked corrupt, and it has since been replaced.
                    guard let index = page.entries.firstIndex(where: { $0.key == key }) else { return page }
                    var page = page
                    page.entries[index].record = nil
                    try? backend.apply(change)
                    return page
                }
            }
            var scrubber = scrubber(moving)
            ManualClock().finishPass(&scrubber)
            #expect(reports.corrupt.isEmpty, "\(change)")
            #expect(scrubber.metrics.passes == 1)
        }
    }

    @Test func `an unavailable store is not reported as corrupt, and is read when it recovers`() throws {
        let (moving, clock) = (MovingBackend(backend), ManualClock())
        var scrubber = scrubber(moving)
        moving.failure.withLock { $0 = { _, _ in StorageError.unavailable("the server restarts") } }
        for _ in 0..<50 { clock.advance(&scrubber) }
        #expect(scrubber.metrics.passes == 0)
        moving.failure.withLock { $0 = { _, _ in nil } }
        clock.finishPass(&scrubber)
        #expect(scrubber.metrics.records == 40)
        #expect(reports.corrupt.isEmpty && reports.unreadable.isEmpty && reports.inconsistent.isEmpty)
    }

    @Test func `an unreadable page is split to isolate the bad record, and the scan continues`() throws {
        try corrupt("k31")
        let bad = try key("k16")
        let moving = MovingBackend(backend)
        moving.failure.withLock { hook in
            hook = { keys, values in values && keys.contains(bad) ? StorageError(.io, "a bad sector") : nil }
        }
        var scrubber = scrubber(moving)
        ManualClock().finishPass(&scrubber)
        #expect(reports.corrupt == [bad, try key("k31")])
        #expect(reports.unreadable.isEmpty)
        #expect(scrubber.metrics.records == 38)
    }

    @Test func `a partition that can't be read to its end is reported, and the others are read`() throws {
        try corrupt("k31")
        let bad = try key("k16")
        let moving = MovingBackend(backend)
        moving.failure.withLock { hook in
            hook = { keys, _ in keys.contains(bad) ? StorageError(.damaged, "a bad page") : nil }
        }
        var scrubber = scrubber(moving)
        ManualClock().finishPass(&scrubber)
        #expect(reports.unreadable == [1])
        #expect(reports.corrupt.isEmpty, "k31 lies behind the page")
        #expect(reports.passes.map(\.unreadable) == [1])
        #expect(scrubber.metrics.records > 26)
    }

    @Test func `a partition with a lost or reverted record does not match its digest`() throws {
        var scrubber = scrubber()
        let clock = ManualClock()
        clock.finishPass(&scrubber)
        #expect(reports.inconsistent.isEmpty)
        let gone = try key("k5")
        let old = try key("k6")
        let older = Record(key: old, version: Version(ballot: .zero, sequence: 9), value: nil)
        backend.state.withLock { state in
            state.content.records[PartitionID(2)]?[gone] = nil
            state.content.records[PartitionID(0)]?[old] = older
        }
        clock.finishPass(&scrubber)
        #expect(reports.inconsistent == [0, 2])
        #expect(reports.corrupt.isEmpty)
    }

    @Test func `digests are not compared if a flush is in progress or ran during the scan`() throws {
        let gone = try key("k5")
        backend.state.withLock { $0.content.records[PartitionID(2)]?[gone] = nil }
        var scrubber = scrubber(isFlushing: { true })
        ManualClock().finishPass(&scrubber)
        #expect(reports.inconsistent.isEmpty)

        let moving = MovingBackend(backend)
        moving.afterScan.withLock { hook in
            hook = { [backend] page in
                try? backend.apply([
                    .metadata(.partition(PartitionID(2)), StorageCheckpoint.digestName, DigestCodec.encode(nil))
                ])
                return page
            }
        }
        scrubber = self.scrubber(moving)
        ManualClock().finishPass(&scrubber)
        #expect(reports.inconsistent.isEmpty)
    }

    @Test func `a partition's state that fails verification is reported`() throws {
        backend.state.withLock { _ = $0.corruptMetadata.insert(StorageCheckpoint.stateName) }
        var scrubber = scrubber()
        ManualClock().finishPass(&scrubber)
        #expect(reports.corruptStates == [0, 1, 2, 3])
        #expect(scrubber.metrics.records == 40)
    }

    @Test(arguments: [StorageError.Code.closed, .poisoned])
    func `the scrubber stops when the backend is closed or poisoned`(code: StorageError.Code) throws {
        backend.state.withLock {
            $0.isClosed = code == .closed
            $0.isPoisoned = true
        }
        var scrubber = scrubber()
        #expect(scrubber.step(now: 0) == .ended)
        #expect(reports.passes.isEmpty && reports.corrupt.isEmpty && reports.unreadable.isEmpty)
    }

    @Test func `the scrub thread obeys the rate limit, idles while paused, and exits on request`() throws {
        let time = SharedTime()
        let thread = try ScrubThread(scrubber(rate: Scrubber.recordCost), driver: .caller) {
            time.now.load(ordering: .relaxed)
        }
        #expect(thread.step() == .worked)
        let first = thread.metrics.records
        #expect(first == 1, "a page is what an eighth of a second pays for, but one record at least")
        #expect(thread.step() == .retryLater)
        time.now.store(60_000, ordering: .relaxed)
        thread.setPaused(true)
        #expect(thread.step() == .idle)
        #expect(thread.metrics.records == first)
        thread.setPaused(false)
        #expect(thread.step() == .worked)
        #expect(thread.metrics.records > first)
        thread.finish()
        #expect(thread.step() == .ended)
    }
}

/// A scrubber's clock, which advances by any requested wait without delay.
final class ManualClock {
    private(set) var now: UInt64 = 0

    func advance(_ scrubber: inout Scrubber) {
        if case .wait(let milliseconds) = scrubber.step(now: now) { now += milliseconds }
    }

    func finishPass(_ scrubber: inout Scrubber) {
        let target = scrubber.metrics.passes + 1
        var left = 100_000
        while scrubber.metrics.passes < target, left > 0 {
            left -= 1
            advance(&scrubber)
        }
    }
}

final class SharedTime: Sendable {
    let now = Atomic<UInt64>(0)
}

/// The findings that a scrub reported.
final class Reports: Sendable {
    private let events = Mutex<[StorageEvent]>([])

    func append(_ event: StorageEvent) { events.withLock { $0.append(event) } }

    private var all: [StorageEvent] { events.withLock { $0 } }

    /// In order of keys.
    var corrupt: [Key] {
        all.compactMap { if case .corruptRecord(_, let key, _) = $0 { key } else { nil } }.sorted()
    }
    var unreadable: [UInt16] {
        all.compactMap { if case .unreadable(let partition, _) = $0 { partition.rawValue } else { nil } }
    }
    var inconsistent: [UInt16] {
        all.compactMap { if case .inconsistent(let partition) = $0 { partition.rawValue } else { nil } }
    }
    var corruptStates: [UInt16] {
        all.compactMap { if case .corruptState(let partition, _) = $0 { partition.rawValue } else { nil } }
    }
    var passes: [ScrubPass] {
        all.compactMap { if case .scrubbed(let pass) = $0 { pass } else { nil } }
    }
}

/// Wraps a backend, and changes or fails its pages on their way to the reader.
final class MovingBackend: StorageBackend {
    let other: FakeBackend
    let afterScan = Mutex<(@Sendable (ScanPage) -> ScanPage)?>(nil)
    /// Receives the keys that are accessed and whether their values are, and returns the error to throw, if any.
    let failure = Mutex<(@Sendable ([Key], Bool) -> StorageError?)?>(nil)

    init(_ other: FakeBackend) { self.other = other }

    var capabilities: BackendCapabilities { other.capabilities }

    private func check(_ keys: [Key], values: Bool) throws(StorageError) {
        if let error = failure.withLock({ $0?(keys, values) }) { throw error }
    }

    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try check([key], values: true)
        return try other.read(partition, key)
    }

    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        let page = try other.scan(request)
        try check(page.entries.map(\.key), values: request.values)
        return afterScan.withLock { $0 }?(page) ?? page
    }

    func apply(_ batch: [StorageOperation]) throws(StorageError) { try other.apply(batch) }
    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try other.metadata(scope, name)
    }
    func statistics() throws(StorageError) -> BackendStatistics { try other.statistics() }
    func close() throws(StorageError) { try other.close() }
    func destroy() throws(StorageError) { try other.destroy() }
}
