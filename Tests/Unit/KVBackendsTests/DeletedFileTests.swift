import Foundation
import KVProtocols
import KVTestSupport
import Testing

/// Files are deleted or overwritten while their backend is open.
@Suite struct DeletedFileTests {
    private static let essentialFiles = [
        ("lmdb", "data.mdb"), ("sqlite", "kv.sqlite3"), ("sqlite", "kv.sqlite3-wal"), ("file", ".backend-metadata"),
        ("file", ".backend-tombstones"), ("file", ".backend-temporary"),
    ].filter { type, _ in TestedBackend.builtIn.contains { $0.factory.type == type } }

    private func open(_ type: String, _ directory: TestDirectory) throws -> any StorageBackend {
        try #require(TestedBackend.builtIn.first { $0.factory.type == type }).open(directory)
    }

    @Test(arguments: essentialFiles)
    func `no write succeeds without an essential file, and reads continue`(_ type: String, _ name: String) throws {
        let directory = try TestDirectory()
        let backend = try open(type, directory)
        try backend.put(Key("old"), [1])
        #expect(try backend.value(Key("old")) == [1])
        try FileManager.default.removeItem(atPath: "\(directory.path)/\(name)")
        #expect(code { _ = try backend.statistics() } == .damaged)
        #expect(code { try backend.put(Key("new"), [2]) } == .damaged)
        #expect(try backend.value(Key("old")) == [1])
        try backend.close()
    }

    @Test(arguments: ["deleted", "garbled", "replaced"], ["put", "tombstone", "purge", "wipe"])
    func `the file backend replaces and removes a corrupt record`(_ fault: String, _ action: String) throws {
        let directory = try TestDirectory()
        var backend = try open("file", directory)
        let (key, other) = (try Key("key"), try Key("other"))
        try backend.put(key, [1, 2, 3])
        let file = URL(fileURLWithPath: "\(directory.path)/key")
        if fault != "garbled" { try FileManager.default.removeItem(at: file) }
        if fault != "deleted" { try Data(repeating: 9, count: 50).write(to: file) }
        #expect(code { _ = try backend.value(key) } == .damaged)
        let expected = ["put": record(key, [4], 2), "tombstone": record(key, nil, 2)][action]
        let removal: StorageOperation = action == "wipe" ? .wipe(key.partition) : .purge(key.partition, key)
        try backend.apply([expected.map { .put(key.partition, key, $0) } ?? removal])
        // This may reuse the corrupt file.
        try backend.put(other, [5])
        for _ in 0..<2 {
            #expect(try backend.read(key.partition, key) == expected)
            #expect(try backend.value(other) == [5])
            try backend.close()
            backend = try open("file", directory)
        }
    }
}
