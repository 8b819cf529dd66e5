import Foundation
import KVBackends
import KVPluginBackend
import KVProtocols
import KVTestSupport
import Testing

@Suite struct RocksDBTests {
    private func installed() throws -> TestedBackend {
        try #require(PluginExamples.failure == nil)
        let factory = RocksDBPlugin.factory(searching: ["/nonexistent", "\(PluginExamples.root)/.build/plugins"])
        return TestedBackend(factory: FolderMarker.guarding(factory) { _ in RocksDBPlugin.marker })
    }

    @Test func `the library is searched next to an installed or built binary, then in the system`() {
        let system = ["/usr/local/lib/kvstore", "/usr/lib/kvstore"]
        #expect(RocksDBPlugin.directories(binary: "/opt/kv/bin/kv") == ["/opt/kv/lib/kvstore"] + system)
        #expect(RocksDBPlugin.directories(binary: "/usr/bin/kv") == system.reversed())
        #expect(RocksDBPlugin.directories(binary: "/src/.build/linux/release/kv") == ["/src/.build/plugins"] + system)
        for binary in ["/tmp/download/kv", "/kv", nil] { #expect(RocksDBPlugin.directories(binary: binary) == system) }
    }

    @Test func `without the library, the error names the package`() {
        let factory = RocksDBPlugin.factory(searching: ["/nonexistent"])
        #expect(!BackendRegistry.isInstalled(type: "rocksdb", in: [factory]))
        let error = #expect(throws: StorageError.self) { try factory.open(BackendContext(path: "", partitions: 1)) }
        #expect(error?.code == .unsupported && error?.message.contains("kvstore-rocksdb") == true)
        #expect(BackendRegistry.isInstalled(type: "file") && !BackendRegistry.isInstalled(type: "rocks"))
    }

    @Test(.needsExamples) func `the type and the library declare the same options`() throws {
        let factory = try installed().factory
        let description = try PluginBackend.factory.describe(["library": .string(PluginExamples.path("rocksdb"))])
        #expect(description.libraryOptions == factory.declaredOptions)
    }

    @Test(.needsExamples) func `the types rocksdb and plugin open each other's directories`() throws {
        let (directory, plugin) = (try TestDirectory(), try #require(TestedBackend.named("plugin:rocksdb")))
        for (round, subject) in try [plugin, installed(), plugin].enumerated() {
            let backend = try subject.open(directory)
            #expect(try backend.value(Key("k")) == (round == 0 ? nil : [UInt8(round - 1)]))
            try backend.put(Key("k"), [UInt8(round)])
            try backend.close()
        }
        #expect(try FolderMarker.type(of: directory.path).flatMap(BackendRegistry.type(forMarker:)) == "rocksdb")
    }

    @Test(.needsExamples) func `a missing CURRENT file does not destroy the data`() throws {
        let (directory, subject) = (try TestDirectory(), try installed())
        let backend = try subject.open(directory)
        try backend.put(Key("k"), [1])
        try backend.close()
        let (current, saved) = ("\(directory.path)/rocksdb/CURRENT", "\(directory.path)/saved")
        try FileManager.default.moveItem(atPath: current, toPath: saved)
        #expect(code { _ = try subject.open(directory) } == .damaged)
        try FileManager.default.moveItem(atPath: saved, toPath: current)
        let reopened = try subject.open(directory)
        #expect(try reopened.value(Key("k")) == [1])
        try reopened.close()
        withExtendedLifetime(directory) {}
    }

    @Test(.needsExamples) func `the reported size on disk matches the files`() throws {
        let directory = try TestDirectory()
        let backend = try installed().open(directory)
        try backend.put(Key("k"), [UInt8](repeating: 7, count: 100_000))
        let reported = try backend.statistics().bytesOnDisk
        let sizes = try FileManager.default.contentsOfDirectory(atPath: "\(directory.path)/rocksdb").map {
            try Data(contentsOf: URL(filePath: "\(directory.path)/rocksdb/\($0)")).count
        }
        #expect(reported == UInt64(sizes.reduce(0, +)))
        try backend.close()
        withExtendedLifetime(directory) {}
    }
}
