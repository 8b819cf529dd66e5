import Foundation
import KVBackends
import KVLaxBackend
import KVProtocols
import KVSQLiteBackend
import KVSplittingBackend
import KVTestSupport
import Synchronization
import Testing

@testable import KVConformance
@testable import KVSimulatedStorage

@Suite struct SplittingBackendTests {
    private static let partitions = 4
    private let keys = (0..<12).map { Key(unchecked: Array("\(["key", "~~", "é"][$0 % 3])\($0)".utf8)) }

    private func open(_ store: any StorageBackend, limit: Int = 40, wasSplitBefore: Bool = false) throws
        -> SplittingBackend
    {
        var habits = LaxBackend.Quirks()
        habits.maximumValueLength = limit
        let lax = LaxBackend(store, partitions: Self.partitions, habits: habits)
        return try SplittingBackend(lax, partitions: Self.partitions, wasSplitBefore: wasSplitBefore) {
            0x0123_4567_89ab_cdef
        }
    }

    private func put(_ key: Key, _ length: Int?, _ sequence: UInt64) -> StorageOperation {
        let value = length.map { (0..<$0).map { UInt8(truncatingIfNeeded: $0 &+ Int(sequence)) } }
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: sequence)
        return .put(
            key.partition(of: Self.partitions), key, Record(key: key, version: version, value: value, expiresAt: 9))
    }

    private func content(_ backend: any StorageBackend) throws -> [ScanPage.Entry] {
        try (0..<Self.partitions).flatMap { number in
            var (request, entries) = (ScanRequest(partition: PartitionID(UInt16(number)), limit: 3), [ScanPage.Entry]())
            while true {
                let page = try backend.scan(request)
                entries += page.entries
                if page.isLast { return entries }
                request.after = try #require(page.entries.last).key
            }
        }
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `crashes and changed limits lose no value and leave no part behind`(seed: UInt64) throws {
        var (random, store, sequence) = (SplitMix64(seed: seed), FakeBackend(atomic: false), UInt64(0))
        let model = FakeBackend()
        var backend = try open(store)
        for _ in 0..<40 {
            let batch = (0..<1 + random.below(5)).map { _ -> StorageOperation in
                let key = keys[random.below(keys.count)]
                sequence += 1
                return switch random.below(20) {
                case 0: .wipe(key.partition(of: Self.partitions))
                case 1...3: .purge(key.partition(of: Self.partitions), key)
                default: put(key, [nil, 0, 24, 40, 41, 80, 200][random.below(7)], sequence)
                }
            }
            if random.below(3) == 0 {
                store.state.withLock { $0.operationsLeft = random.below(8) }
                _ = code { try backend.apply(batch) }
                store = store.reopened()
                backend = try open(store, limit: [30, 40, 1_000][random.below(3)])
                #expect(try content(backend).allSatisfy { $0.record != nil }, "a crash tears no value")
            }
            try backend.apply(batch)
            try model.apply(batch)
            #expect(try content(backend) == content(model))
            for key in keys {
                let partition = key.partition(of: Self.partitions)
                #expect(try backend.read(partition, key) == model.read(partition, key))
            }
        }
        try backend.apply(keys.map { .purge($0.partition(of: Self.partitions), $0) })
        #expect(try store.statistics().keys == 0)
    }

    @Test func `the storage format is stable`() throws {
        let store = FakeBackend(pageLimit: 100)
        let secret: [UInt8] = [0xef, 0xcd, 0xab, 0x89, 0x67, 0x45, 0x23, 0x01, 2, 0, 0, 0, 0, 0, 0, 0]
        try store.apply([.metadata(.node, "storage_parts", secret)])
        try open(store).apply([put(keys[0], 50, 7)])
        let stored = try content(store).map { "\($0.key) \($0.record?.value?.count ?? -1)" }
        let start = "~~efcdab89674523120000000/bf927165a78b6e94/1.1.7-2437337566-2"
        #expect(stored == ["key0 24", "\(start)/0{0} 40", "\(start)/1{0} 10"])
        #expect(try store.metadata(.node, "storage_parts") == secret)
        #expect(try content(store)[0].record?.value == secret + [222, 209, 70, 145, 2, 0, 0, 0])
    }

    @Test func `a stub is never returned as a value, even if the secret's record is missing`() throws {
        let (store, key) = (FakeBackend(), keys[0])
        try open(store).apply([put(key, 100, 1)])
        let stub = try #require(store.read(key.partition(of: Self.partitions), key)?.value)
        #expect(Array(stub[8..<16]) == [0xff, 0x6b, 0x76, 0x73, 0x74, 0x75, 0x62, 0xfe])
        try store.apply([.metadata(.node, "storage_parts", nil)])
        #expect(code { _ = try open(store, wasSplitBefore: true) } == .damaged)
        let backend = try open(store)
        #expect(code { _ = try backend.read(key.partition(of: Self.partitions), key) } == .damaged)
        #expect(try content(backend).first == ScanPage.Entry(key: key, record: nil))
    }

    @Test func `a value that looks like a stub is returned as it was written`() throws {
        let (other, key) = (FakeBackend(), keys[0])
        let partition = key.partition(of: Self.partitions)
        try open(other).apply([put(key, 100, 1)])
        let lookalike = Record(key: key, version: .zero, value: try #require(other.read(partition, key)?.value))
        for store in [other, FakeBackend()] {
            try open(store).apply([.put(partition, key, lookalike)])
            #expect(try open(store, wasSplitBefore: true).read(partition, key) == lookalike)
            #expect(try content(open(store)) == [ScanPage.Entry(key: key, record: lookalike)])
        }
    }

    @Test func `short values are stored unchanged`() throws {
        let (store, model) = (FakeBackend(), FakeBackend())
        for backend in [try open(store), model] as [any StorageBackend] { try backend.apply([put(keys[0], 40, 1)]) }
        #expect(try content(store) == content(model))
        #expect(store.state.withLock { $0.content.metadata.isEmpty })
    }

    @Test func `a missing part is corruption, which a write repairs`() throws {
        let (store, key) = (FakeBackend(), keys[0])
        let (backend, partition) = (try open(store), key.partition(of: Self.partitions))
        try backend.apply([put(key, 100, 1)])
        try store.apply([.purge(partition, try #require(content(store).last).key)])
        #expect(code { _ = try backend.read(partition, key) } == .damaged)
        #expect(try content(backend) == [ScanPage.Entry(key: key, record: nil)])
        try backend.apply([put(key, 100, 1)])
        #expect(try backend.read(partition, key)?.value?.count == 100)
    }

    @Test func `reads during overwrites return whole values`() throws {
        let (backend, key) = (try open(FakeBackend()), keys[0])
        let isDone = Atomic(false)
        try backend.apply([put(key, 300, 1)])
        try Threads.run([
            {
                defer { isDone.store(true, ordering: .releasing) }
                for sequence in 2...300 as ClosedRange<UInt64> { try backend.apply([put(key, 300, sequence)]) }
            },
            {
                while !isDone.load(ordering: .acquiring) {
                    let record = try backend.read(key.partition(of: Self.partitions), key)
                    guard record?.isIntact(for: key) == true else { throw ConformanceFailure("a torn value") }
                }
            },
        ])
    }

    @Test func `the first split value locks out earlier releases, and survives a higher limit`() throws {
        let directory = try TestDirectory()
        func open(limit: Int) throws -> any StorageBackend {
            var habits = LaxBackend.Quirks()
            habits.maximumValueLength = limit
            let factory = FolderMarker.guarding(LaxBackend.factory("lax", over: SQLiteBackend.factory, habits: habits))
            let context = BackendContext(path: directory.path, partitions: Self.partitions)
            return try BackendRegistry.open(type: "lax", context, in: [factory])
        }
        func marker() throws -> String {
            try String(contentsOfFile: "\(directory.path)/.backend-type", encoding: .utf8)
        }
        let backend = try open(limit: 100)
        try backend.apply([put(keys[0], 100, 1)])
        #expect(try marker() == "format 1\ntype lax\npartitions 4\n")
        try backend.apply([put(keys[0], 101, 2)])
        #expect(try marker() == "format 2\ntype lax\npartitions 4\n")
        try backend.close()
        #expect(try content(open(limit: 64 << 20)).map(\.record?.value?.count) == [101])
    }
}
