import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct ExpirySearchTests {
    private let backend = FakeBackend(pageLimit: 100)

    private func put(_ name: String, partition: UInt16, expiresAt: UInt64, value: [UInt8]? = [1]) throws {
        let key = try key(name)
        let record = Record(
            key: key, version: Version(ballot: .zero, sequence: 1), value: value, expiresAt: expiresAt)
        try backend.apply([.put(PartitionID(partition), key, record)])
    }

    private func round(_ search: ExpirySearch) {
        // Four partitions, each of one page.
        for _ in 0..<4 { _ = search.step() }
    }

    @Test func `expired values are found in the partitions that may contain them`() throws {
        for index in 0..<20 { try put("k\(index)", partition: 1, expiresAt: index < 5 ? 0 : UInt64(index)) }
        try put("deleted", partition: 1, expiresAt: 1, value: nil)
        try put("never", partition: 2, expiresAt: 0)
        let names = Names()
        let clock = NodeClock(monotonicNanoseconds: { 0 }, wallMilliseconds: { 10 })
        let search = try ExpirySearch(backend, partitions: 4, driver: .caller, clock: clock) { names.take($0) }
        round(search)
        #expect(names.found == (5...10).map { "k\($0)" }.sorted())
        // The second partition is searched again, the third only when it is marked.
        try put("late", partition: 2, expiresAt: 3)
        round(search)
        #expect(names.found.count == 12 && !names.found.contains("late"))
        search.scheduleSearch(PartitionID(2))
        round(search)
        #expect(names.found.filter { $0 == "late" }.count == 1)
        search.finish()
        #expect(search.step() == .ended)
    }

    @Test func `a partition is not searched again before its earliest expiry`() throws {
        try put("later", partition: 1, expiresAt: 50)
        let (names, time) = (Names(), Time())
        let clock = NodeClock(monotonicNanoseconds: { 0 }, wallMilliseconds: { time.now.load(ordering: .relaxed) })
        let search = try ExpirySearch(backend, partitions: 4, driver: .caller, clock: clock) { names.take($0) }
        round(search)
        // A search would report this value.
        try put("unannounced", partition: 1, expiresAt: 1)
        search.scheduleSearch(PartitionID(1), at: 60)
        time.now.store(49, ordering: .relaxed)
        round(search)
        #expect(names.found == [])
        time.now.store(50, ordering: .relaxed)
        round(search)
        #expect(names.found == ["later", "unannounced"])
    }

    private final class Time: Sendable {
        let now = Atomic<UInt64>(10)
    }

    @Test func `a value that is flushed after its partition was searched is still found`() throws {
        let events = EventQueue()
        let storage = try CrashChecker.open(SimulatedDisk(), backend, events)
        let search = try #require(storage.expirySearch)
        let key = try key("late")
        let record = Record(key: key, version: Version(ballot: .zero, sequence: 1), value: [1], expiresAt: 1)
        storage.put(PartitionID(1), key, record, replacing: nil)
        for _ in 0..<20 { _ = search.step() }
        var found: [Key] = []
        for _ in 0..<20 {
            storage.tick(nowMilliseconds: storage.nowMilliseconds + 1_000)
            storage.commit()
            _ = storage.journal.step()
            _ = storage.flusher.step()
            while let event = events.next() {
                if case .expired(_, let keys) = event { found += keys }
                storage.handle(event)
            }
            _ = search.step()
        }
        #expect(found.contains(key))
        storage.abandon()
    }

    private final class Names: Sendable {
        private let names = Mutex<[String]>([])
        var found: [String] { names.withLock { $0 } }

        func take(_ event: StorageEvent) {
            guard case .expired(_, let keys) = event else { return }
            names.withLock { $0 += keys.map(\.description).sorted() }
        }
    }
}
