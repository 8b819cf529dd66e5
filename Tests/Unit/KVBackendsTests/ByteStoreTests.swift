import Foundation
import KVByteStore
import KVConformance
import KVProtocols
import KVTestSupport
import Synchronization
import Testing

/// Keeps its content in memory, under the name in its one file, and checks the adapter's guarantees.
private struct CheckingStore: ByteStore {
    final class Content: Sendable {
        let entries = Mutex<[(key: [UInt8], value: [UInt8])]>([])
        let failure = Mutex<(any Error)?>(nil)
        let readFailure = Mutex<(any Error)?>(nil)
        let options = Mutex<[String: OptionValue]>([:])
    }

    struct Unexpected: Error {}

    static let name = "checking"
    static let options = [
        OptionDeclaration("size", .integer(1...9), default: .integer(3), summary: ""),
        OptionDeclaration(secret: "password", summary: ""),
    ]
    private static let contents = Mutex<[String: Content]>([:])
    private let content: Content

    static func content(in directory: String) throws -> Content {
        let name = try String(contentsOfFile: "\(directory)/name", encoding: .utf8)
        return contents.withLock { contents in
            let content = contents[name] ?? Content()
            contents[name] = content
            return content
        }
    }

    init(directory: String, options: [String: OptionValue]) throws {
        if try FileManager.default.contentsOfDirectory(atPath: directory).isEmpty {
            try Data(UUID().uuidString.utf8).write(to: URL(filePath: "\(directory)/name"))
        }
        content = try Self.content(in: directory)
        content.options.withLock { $0 = options }
    }

    private static func position(of key: Bytes, in entries: [(key: [UInt8], value: [UInt8])]) -> Int {
        var (low, high) = (0, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].key.lexicographicallyPrecedes(key) { low = middle + 1 } else { high = middle }
        }
        return low
    }

    func read(_ key: Bytes, found: (Bytes) -> Void) throws {
        try scan(from: key) { other, value in
            if other.elementsEqual(key) { found(value) }
            return false
        }
    }

    func scan(from start: Bytes, visit: (Bytes, Bytes) -> Bool) throws {
        if let failure = content.readFailure.withLock({ $0.take() }) { throw failure }
        #expect(1...483 ~= start.count)
        let entries = content.entries.withLock { $0 }
        for (key, value) in entries[Self.position(of: start, in: entries)...] {
            guard key.withUnsafeBytes({ key in value.withUnsafeBytes { visit(key, $0) } }) else { return }
        }
    }

    func write(_ batch: [(key: Bytes, value: Bytes?)]) throws {
        if let failure = content.failure.withLock({ $0.take() }) { throw failure }
        #expect(zip(batch, batch.dropFirst()).allSatisfy { $0.key.lexicographicallyPrecedes($1.key) })
        #expect(batch.allSatisfy { 1...483 ~= $0.key.count && 1...1_048_640 ~= $0.value?.count ?? 1 })
        content.entries.withLock { entries in
            for (key, value) in batch {
                let index = Self.position(of: key, in: entries)
                if index < entries.count, entries[index].key.elementsEqual(key) { entries.remove(at: index) }
                if let value { entries.insert((Array(key), Array(value)), at: index) }
            }
        }
    }

    func close() {}
}

/// The cases that need real files run on the package in Examples, in Tests/System/Backends.
@Suite struct ByteStoreTests {
    private let directory: TestDirectory
    private let key = Key(unchecked: Array("k".utf8))

    init() throws { directory = try TestDirectory() }

    private func open(_ options: [String: OptionValue] = [:]) throws -> any StorageBackend {
        try CheckingStore.factory.open(BackendContext(path: directory.path, partitions: 8, options: options))
    }

    private var content: CheckingStore.Content {
        get throws { try CheckingStore.content(in: "\(directory.path)/checking") }
    }

    @Test(arguments: ConformanceSuite.cases.filter { [.nothing, .durability].contains($0.need) })
    func `the adapter passes the suite and upholds its guarantees`(test: ConformanceCase) throws {
        #expect(try ConformanceSuite(CheckingStore.factory).run(test) == .passed)
    }

    @Test func `options are validated, and get their defaults`() throws {
        try open().close()
        #expect(try content.options.withLock { $0 } == ["size": .integer(3), "password": ""])
        #expect(code { _ = try open(["size": .integer(10)]) } == .invalid)
    }

    @Test func `a full disk is a temporary error, and any other write error poisons the backend`() throws {
        let backend = try open()
        try content.failure.withLock { $0 = StorageError(.full, "no space") }
        #expect(code { try backend.put(key, [1]) } == .full)
        try backend.put(key, [1])
        try content.failure.withLock { $0 = CheckingStore.Unexpected() }
        #expect(code { try backend.put(key, [2]) } == .poisoned)
        #expect(code { _ = try backend.value(key) } == .poisoned)
    }

    @Test func `a failed read does not poison the backend, even during a batch`() throws {
        let backend = try open()
        let calls: [() throws -> Void] = [
            { try backend.put(key, [1]) }, { _ = try backend.value(key) }, { _ = try backend.metadata(.node, "m") },
            { _ = try backend.scan(ScanRequest(partition: key.partition, limit: 1)) },
            { try backend.apply([.wipe(key.partition)]) },
        ]
        for call in calls {
            try content.readFailure.withLock { $0 = CheckingStore.Unexpected() }
            #expect(code(call) == .io)
            try call()
        }
        #expect(try backend.statistics().keys == 0)
    }

    @Test func `a write to an unavailable store can be retried, and its error has no secret`() throws {
        let backend = try open(["password": "hunter2"])
        try content.failure.withLock { $0 = StorageError.unavailable("cannot log in with hunter2") }
        let error = try #require(throws: StorageError.self) { try backend.put(key, [1]) }
        #expect(error.isTemporary && error.message.hasSuffix("cannot log in with (secret)"))
        try backend.put(key, [1])
        #expect(try backend.statistics().keys == 1)
    }

    @Test func `the key count is exact, even after the stored count is corrupted`() throws {
        var (backend, history) = (try open(), RandomHistory(seed: 1, partitions: 8))
        for round in 1...30 {
            try backend.apply(history.nextBatch())
            if round % 5 == 0 {
                try backend.close()
                if round % 10 == 0 { try content.entries.withLock { $0[0].value[0] ^= 1 } }
                backend = try open()
            }
            #expect(try backend.statistics().keys == UInt64(history.records.count))
        }
    }

    @Test func `the storage format is stable`() throws {
        let record = Record(key: key, version: .zero, value: [7])
        try open().apply([.put(PartitionID(5), key, record), .metadata(.node, "m", [8])])
        let entries = try content.entries.withLock { $0 }
        #expect(entries.map(\.key) == [[0], [1, 0, 5, 107], [2, 255, 255, 109]])
        #expect(entries[0].value == [1, 0, 0, 0, 0, 0, 0, 0, 254, 255, 255, 255, 255, 255, 255, 255])
        #expect(entries[1].value == RecordHeader(record).bytes + [7])
        #expect(entries[2].value == [97, 79, 39, 74, 8])
    }
}
