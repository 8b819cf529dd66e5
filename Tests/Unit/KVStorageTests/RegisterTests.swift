import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// Transaction records are as durable as ordinary records, but are kept apart from them.
@Suite(.timeLimit(.minutes(4))) struct RegisterTests {
    private let place: TestDirectory
    private let partition = PartitionID(1)

    init() throws { place = try TestDirectory(isCreated: false) }

    /// - Parameter bytes: the length of each of three values.
    private func register(_ counter: UInt64, bytes: Int = 3) throws -> Register {
        let writes = try (0..<3).map { number in
            let key = try key("k\(number)")
            return KeyRecord(key: key, record: record(key, counter, String(repeating: "v", count: bytes)))
        }
        let expected = [
            Register.Expectation(key: try key("k0"), version: .zero),
            Register.Expectation(key: try key("other"), version: writes[0].record.version),
        ]
        return Register(
            version: writes[0].record.version,
            entries: [Register.Entry(expected: expected, writes: writes), Register.Entry(expected: [], writes: [])])
    }

    @Test func `a transaction record survives an encode and decode round trip`() throws {
        for register in [try register(1), Register(version: .zero, entries: [])] {
            let bytes = RegisterCodec.encode(register)
            #expect(bytes.withUnsafeBytes { RegisterCodec.decode($0) } == register)
            #expect(bytes.count <= register.entries.reduce(64) { $0 + $1.bytes })
            for count in bytes.indices {
                #expect(bytes[..<count].withUnsafeBytes { RegisterCodec.decode($0) } == nil)
            }
            var more = bytes + [0]
            #expect(more.withUnsafeBytes { RegisterCodec.decode($0) } == nil)
            for index in bytes.indices {
                more = bytes
                more[index] ^= 0x41
                // Some flips produce a different transaction record, but none crashes the process.
                let changed = more.withUnsafeBytes { RegisterCodec.decode($0) }
                #expect(changed != register)
            }
        }
    }

    @Test func `the latest transaction record survives crashes, flushes and stops`() throws {
        var fixture = try StorageFixture(place, backend: FakeBackend())
        #expect(try fixture.storage.register(of: partition) == nil)
        for (round, bytes) in [3, 700_000, 10, 3].enumerated() {
            let wanted = try register(UInt64(round + 1), bytes: bytes)
            fixture.storage.save(partition, wanted)
            #expect(try fixture.storage.register(of: partition) == wanted)
            fixture.sync()
            if round % 2 == 1 { fixture.flush() }
            fixture.crash()
            fixture = try StorageFixture(place, backend: fixture.backend.reopened())
            #expect(try fixture.storage.register(of: partition) == wanted)
            try fixture.storage.stop()
            fixture = try StorageFixture(place, backend: fixture.backend.reopened())
            #expect(try fixture.storage.register(of: partition) == wanted)
            #expect(try fixture.storage.everything(partition).isEmpty)
            let names = fixture.backend.state.withLock {
                $0.content.metadata[.partition(partition)]?.keys.sorted() ?? []
            }
            #expect(names.filter { $0.hasPrefix("register_") }.count == (bytes > 500_000 ? 4 : 0), "\(names)")
        }
        fixture.storage.wipe(partition)
        #expect(try fixture.storage.register(of: partition) == nil)
        try fixture.storage.stop()
        fixture = try StorageFixture(place, backend: fixture.backend.reopened())
        #expect(try fixture.storage.register(of: partition) == nil)
        try fixture.storage.stop()
    }

    @Test func `a corrupt transaction record is reported as corrupt until a new one is saved`() throws {
        let first = try StorageFixture(place, backend: FakeBackend())
        first.storage.save(partition, try register(1))
        try first.storage.stop()
        let backend = first.backend.reopened()
        backend.state.withLock { _ = $0.corruptMetadata.insert(BackendRegister.partName(0)) }
        let second = try StorageFixture(place, backend: backend)
        #expect(throws: StorageError.self) { try second.storage.register(of: partition) }
        let next = try register(2)
        second.storage.save(partition, next)
        #expect(try second.storage.register(of: partition) == next)
        second.crash()
    }

    @Test func `a transaction record with a missing part is corrupt, not shorter`() throws {
        let first = try StorageFixture(place, backend: FakeBackend())
        first.storage.save(partition, try register(1, bytes: 700_000))
        try first.storage.stop()
        let backend = first.backend.reopened()
        backend.state.withLock { $0.content.metadata[.partition(partition)]?[BackendRegister.partName(2)] = nil }
        let second = try StorageFixture(place, backend: backend)
        #expect(throws: StorageError.self) { try second.storage.register(of: partition) }
        second.crash()
    }

    @Test func `the records read from a directory include each transaction completely or not at all`() throws {
        let world = try ConversionWorld()
        let directory = try DataDirectory(path: world.old.path, backendType: "old")
        let storage = try NodeStorage(
            directory: directory, backend: world.oldBackend.open(), partitions: ConversionWorld.partitions,
            settings: StorageFixture.small, notify: { _ in })
        let keys = try ["{t}a", "{t}b", "{t}c", "{t}d"].map { try key($0) }
        func entry(_ keys: ArraySlice<Key>, _ counter: UInt64) -> Register.Entry {
            Register.Entry(
                expected: [],
                writes: keys.enumerated().map { KeyRecord(key: $1, record: record($1, counter + UInt64($0), "new")) })
        }
        let entries = [entry(keys[0..<2], 1_000), entry(keys[2..<4], 2_000)]
        storage.save(partition, Register(version: record(keys[0], 3_000, "").version, entries: entries))
        // One write of the first transaction has arrived, and none of the second.
        storage.put(partition, keys[1], entries[0].writes[1].record, replacing: nil)
        try storage.stop()
        directory.release()
        var found: [Key: String] = [:]
        var order: [Key] = []
        try world.place(world.old.path, "old", world.oldBackend).records(ConversionWorld.partitions) { page in
            for (key, record) in page where key.hasPrefix(Array("{t}".utf8)) {
                found[key] = String(decoding: record.value ?? [], as: UTF8.self)
                order.append(key)
            }
        }
        #expect(found == [keys[0]: "new", keys[1]: "new"])
        #expect(order == order.sorted())

        // Another backend gets all of it. The node continues with it as a member, and its leader resolves the
        // transactions.
        try world.convert()
        #expect(try BackendRegister.readRegister(world.newBackend.open(), partition)?.register.entries == entries)
    }
}
