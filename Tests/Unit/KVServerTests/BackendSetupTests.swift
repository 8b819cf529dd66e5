import Foundation
import KVBackends
import KVProtocols
import KVStorage
import KVTestSupport
import Logging
import Synchronization
import Testing

@testable import KVConfiguration
@testable import KVServer

/// Changes between the built-in backends, through the code that a starting process runs.
@Suite struct BackendSetupTests {
    /// Calls `hook` around everything that changes a store.
    private final class Watched: StorageBackend {
        let backend: any StorageBackend
        let hook: @Sendable () -> Void

        init(_ backend: any StorageBackend, hook: @escaping @Sendable () -> Void) {
            (self.backend, self.hook) = (backend, hook)
        }

        var capabilities: BackendCapabilities { backend.capabilities }
        func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
            try backend.read(partition, key)
        }
        func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try backend.scan(request) }
        func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
            try backend.metadata(scope, name)
        }
        func statistics() throws(StorageError) -> BackendStatistics { try backend.statistics() }
        func close() throws(StorageError) { try backend.close() }
        func apply(_ batch: [StorageOperation]) throws(StorageError) {
            try backend.apply(batch)
            hook()
        }
        func destroy() throws(StorageError) {
            hook()
            try backend.destroy()
            hook()
        }
    }

    private let records = (1...6 as ClosedRange<UInt64>).map { number in
        let key = try! Key("key\(number)")
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: number)
        return (key: key, record: Record(key: key, version: version, value: number == 1 ? nil : [UInt8(number)]))
    }

    private func setup(
        _ path: String, _ type: String, options: [String: OptionValue] = [:],
        engines: [BackendFactory] = BackendRegistry.standard
    ) -> BackendSetup {
        BackendSetup(
            configuration: BackendConfiguration(type: type, path: path, options: options), engines: engines,
            partitions: 2, logger: Logger(label: "setup") { _ in SwiftLogNoOpLogHandler() })
    }

    /// Opens the directory, completes any change, and closes it after `body`.
    private func run(_ setup: BackendSetup, _ body: (BackendChanger) throws -> Void) async throws {
        let previous = try setup.previousBackend()
        let folder = try DataFolder(
            path: setup.configuration.path, backendType: previous?.type ?? setup.configuration.type)
        defer { folder.release() }
        let changer = try await setup.open(in: folder, previous: previous, isIdle: true) { _ in ["note"] }
        changer.finishNow()
        #expect(changer.change?.error == nil)
        try body(changer)
        try changer.backend.close()
    }

    private func fill(_ changer: BackendChanger) throws {
        try changer.backend.apply(
            records.map { .put($0.key.partition(of: 2), $0.key, $0.record) } + [.metadata(.node, "note", [9])])
    }

    private func check(_ changer: BackendChanger) throws {
        for (key, record) in records { #expect(try changer.backend.read(key.partition(of: 2), key) == record) }
        #expect(try changer.backend.statistics().keys == 6)
        #expect(try changer.backend.metadata(.node, "note") == [9])
    }

    private static func copy(_ path: String, to copy: String) {
        let process = Process()
        (process.executableURL, process.arguments) = (URL(filePath: "/bin/cp"), ["-a", path, copy])
        try! process.run()
        process.waitUntilExit()
    }

    /// Half of the restarts go back to the previous type.
    @Test(arguments: [("lmdb", "file"), ("file", "sqlite")])
    func `a process killed at any step continues with all its data`(old: String, new: String) async throws {
        let parent = try TestFolder(in: TestFolder.buildDirectory)
        let path = "\(parent.path)/data"
        try await run(setup(path, old), fill)
        let images = Mutex<[String]>([])
        let watched = BackendRegistry.standard.map { factory in
            factory.opening { context throws(StorageError) in
                Watched(try factory.open(context)) {
                    images.withLock { images in
                        images.append("\(path)-\(images.count)")
                        Self.copy(path, to: images[images.count - 1])
                    }
                }
            }
        }
        try await run(setup(path, new, engines: watched), check)
        #expect(images.withLock { $0.count } == 8, "records, metadata and both sides of the deletion, for two copies")
        for (index, image) in images.withLock({ $0 }).enumerated() {
            let type = (index % 2 == 0) == (old == "lmdb") ? new : old
            try await run(setup(image, type), check)
            #expect(try FolderMarker.type(of: image) == type, "image \(index)")
            #expect(try !FileManager.default.contentsOfDirectory(atPath: "\(image)/.kv").contains("staging"))
            #expect(try !FileManager.default.contentsOfDirectory(atPath: image).contains { $0.hasPrefix(".kv-old") })
        }
    }

    @Test func `a user's file in the data directory is kept`() async throws {
        let folder = try TestFolder(in: TestFolder.buildDirectory)
        try await run(setup(folder.path, "lmdb"), fill)
        try Data("mine".utf8).write(to: URL(filePath: "\(folder.path)/notes.txt"))
        try await run(setup(folder.path, "file"), check)
        #expect(try String(contentsOfFile: "\(folder.path)/.kv-old-files/notes.txt", encoding: .utf8) == "mine")
    }

    @Test func `the previous backend is opened with the options that it had`() async throws {
        let folder = try TestFolder(in: TestFolder.buildDirectory)
        try await run(setup(folder.path, "sqlite", options: ["readers": .integer(2)]), fill)
        #expect(try setup(folder.path, "lmdb").previousBackend()?.options == ["readers": .integer(2)])
        #expect(try setup(folder.path, "sqlite").previousBackend() == nil)
    }

    @Test func `nothing is converted from an unavailable backend, to a volatile one, or with bad options`() async throws
    {
        let folder = try TestFolder(in: TestFolder.buildDirectory)
        try await run(setup(folder.path, "sqlite"), fill)
        let others = BackendRegistry.standard.filter { $0.type != "sqlite" }
        #expect(try setup(folder.path, "lmdb", engines: others).previousBackend() == nil)
        #expect(try setup(folder.path, "memory").previousBackend() == nil)
        let error = #expect(throws: StorageError.self) {
            try setup(folder.path, "lmdb", options: ["map_bytes": .string("1GiB")]).previousBackend()
        }
        #expect(error?.code == .invalid)
    }

    @Test(arguments: [("plugin:page", "page"), ("lmdb", "lmdb")])
    func `a plugin has its own name`(marker: String, name: String) {
        #expect(BackendSetup.Selection(type: "any", options: [:], marker: marker).name == name)
    }
}
