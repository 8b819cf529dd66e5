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
        let canDestroy: Bool

        init(_ backend: any StorageBackend, canDestroy: Bool = true, hook: @escaping @Sendable () -> Void) {
            self.backend = backend
            self.canDestroy = canDestroy
            self.hook = hook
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
            guard canDestroy else { throw StorageError(.io, "cannot delete a file") }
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
        factories: [BackendFactory] = BackendRegistry.standard
    ) -> BackendSetup {
        BackendSetup(
            configuration: BackendConfiguration(type: type, path: path, options: options), factories: factories,
            partitions: 2, logger: Logger(label: "setup") { _ in SwiftLogNoOpLogHandler() })
    }

    /// Opens the directory, completes any change, and closes it after `body`.
    private func run(_ setup: BackendSetup, mayFail: Bool = false, _ body: (BackendChanger) throws -> Void) async throws
    {
        let previous = try setup.backendToConvert()
        let directory = try DataDirectory(
            path: setup.configuration.path, backendType: previous?.type ?? setup.configuration.type)
        defer { directory.release() }
        let changer = try await setup.open(in: directory, previous: previous, isController: true) { _ in ["note"] }
        changer.attemptChange()
        #expect(mayFail || changer.change?.error == nil, "\(changer.change?.error ?? "")")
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
        let parent = try TestDirectory(in: TestDirectory.buildDirectory)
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
        try await run(setup(path, new, factories: watched), check)
        #expect(images.withLock { $0.count } == 14, "each copy has a claim in 3 steps, 2 batches and a deletion")
        for (index, image) in images.withLock({ $0 }).enumerated() {
            let type = (index % 2 == 0) == (old == "lmdb") ? new : old
            try await run(setup(image, type), check)
            #expect(try FolderMarker.type(of: image) == type, "image \(index)")
            #expect(try !FileManager.default.contentsOfDirectory(atPath: "\(image)/.kv").contains("staging"))
            #expect(try !FileManager.default.contentsOfDirectory(atPath: image).contains { $0.hasPrefix(".kv-old") })
        }
    }

    private func names(_ path: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: path).filter { $0 != ".kv" }.sorted()
    }

    /// Returns the error of a change, after checking that the data is served.
    private func failure(_ setup: BackendSetup) async throws -> String {
        var error = ""
        try await run(setup, mayFail: true) { changer in
            error = changer.change?.error ?? ""
            try check(changer)
        }
        return error
    }

    @Test func `a user's files stay where they are`() async throws {
        let directory = try TestDirectory(in: TestDirectory.buildDirectory)
        try await run(setup(directory.path, "lmdb"), fill)
        try Data("mine".utf8).write(to: URL(filePath: "\(directory.path)/notes.txt"))
        try FileManager.default.createDirectory(atPath: "\(directory.path)/backups", withIntermediateDirectories: false)
        for type in ["sqlite", "file", "file", "lmdb"] { try await run(setup(directory.path, type), check) }
        #expect(try names(directory.path) == [".backend-type", "backups", "data.mdb", "lock.mdb", "notes.txt"])
        #expect(try String(contentsOfFile: "\(directory.path)/notes.txt", encoding: .utf8) == "mine")
    }

    @Test(arguments: [("file", "sqlite", "kv.sqlite3"), ("sqlite", "lmdb", "data.mdb")])
    func `a file that conflicts with the new backend stops the change before the first copy`(
        old: String, new: String, name: String
    )
        async throws
    {
        let directory = try TestDirectory(in: TestDirectory.buildDirectory)
        try await run(setup(directory.path, old), fill)
        try Data("mine".utf8).write(to: URL(filePath: "\(directory.path)/\(name)"))
        #expect(try await failure(setup(directory.path, new)).contains("also contains '\(name)'"))
        #expect(try FolderMarker.type(of: directory.path) == old)
        #expect(try String(contentsOfFile: "\(directory.path)/\(name)", encoding: .utf8) == "mine")
        try FileManager.default.removeItem(atPath: "\(directory.path)/\(name)")
        try await run(setup(directory.path, new), check)
        #expect(try FolderMarker.type(of: directory.path) == new)
    }

    /// Like a plugin, this backend does not declare which files are its own.
    private var opaque: [BackendFactory] {
        BackendRegistry.standard.map { $0.type == "sqlite" ? $0.withFiles(.unknown) : $0 }
    }

    @Test func `a conflicting file detected only before the second copy leaves a usable directory`() async throws {
        let directory = try TestDirectory(in: TestDirectory.buildDirectory)
        try await run(setup(directory.path, "sqlite", factories: opaque), fill)
        try Data("mine".utf8).write(to: URL(filePath: "\(directory.path)/key2"))
        for _ in 0..<2 {
            #expect(try await failure(setup(directory.path, "file", factories: opaque)).contains("'key2'"))
            #expect(try names(directory.path) == ["key2"])
        }
        try await run(setup(directory.path, "lmdb", factories: opaque), check)
        #expect(try names(directory.path) == [".backend-type", "data.mdb", "key2", "lock.mdb"])
    }

    @Test func `a store that cannot be deleted stops the change, but not the start`() async throws {
        let directory = try TestDirectory(in: TestDirectory.buildDirectory)
        try await run(setup(directory.path, "sqlite", factories: opaque), fill)
        let stubborn = opaque.map { factory in
            guard factory.type == "sqlite" else { return factory }
            return factory.opening { context throws(StorageError) in
                Watched(try factory.open(context), canDestroy: false) {}
            }
        }
        for _ in 0..<2 {
            let error = try await failure(setup(directory.path, "lmdb", factories: stubborn))
            #expect(error.contains("cannot delete the previous backend's files"))
        }
        for name in try names(directory.path) {
            try FileManager.default.removeItem(atPath: "\(directory.path)/\(name)")
        }
        try await run(setup(directory.path, "lmdb"), check)
    }

    @Test func `the data directory never holds a partial set of records`() async throws {
        let directory = try TestDirectory(in: TestDirectory.buildDirectory)
        try await run(setup(directory.path, "sqlite"), fill)
        let path = DataDirectory.canonicalPath(of: directory.path)
        let counts = Mutex<[UInt64]>([])
        let counting = BackendRegistry.standard.map { factory in
            factory.opening { context throws(StorageError) in
                let backend = try factory.open(context)
                let keys = try backend.statistics().keys
                if context.path == path { counts.withLock { $0.append(keys) } }
                return backend
            }
        }
        try await run(setup(directory.path, "lmdb", factories: counting), check)
        #expect(counts.withLock { $0 } == [6, 6])
    }

    @Test(arguments: ["lmdb", "sqlite", "file"])
    func `setting data aside moves only the backend's files`(type: String) async throws {
        let directory = try TestDirectory(in: TestDirectory.buildDirectory)
        try await run(setup(directory.path, type), fill)
        try FileManager.default.createDirectory(atPath: "\(directory.path)/backups", withIntermediateDirectories: false)
        try Data("mine".utf8).write(to: URL(filePath: "\(directory.path)/.notes"))
        try Data("mine".utf8).write(to: URL(filePath: "\(directory.path)/monday.kvs"))
        let aside = try setup(directory.path, type).setAside()
        #expect(try names(directory.path) == [".kv-old-\(type)", ".notes", "backups", "monday.kvs"])
        try await run(setup(directory.path, type)) { changer throws in
            #expect(try changer.backend.statistics().keys == 0)
        }
        try await run(setup(aside, type), check)
    }

    @Test func `the previous backend is opened with the options that it had`() async throws {
        let directory = try TestDirectory(in: TestDirectory.buildDirectory)
        try await run(setup(directory.path, "sqlite", options: ["readers": .integer(2)]), fill)
        #expect(try setup(directory.path, "lmdb").backendToConvert()?.options == ["readers": .integer(2)])
        #expect(try setup(directory.path, "sqlite").backendToConvert() == nil)
        let saved = { try String(contentsOfFile: "\(directory.path)/.kv/backend-options.json", encoding: .utf8) }
        #expect(try saved().contains("readers"))
        try await run(setup(directory.path, "lmdb"), check)
        #expect(try !saved().contains("readers"), "they may be secret, and are no longer needed")
    }

    @Test func `nothing is converted from an unavailable backend, to a volatile one, or with bad options`() async throws
    {
        let directory = try TestDirectory(in: TestDirectory.buildDirectory)
        try await run(setup(directory.path, "sqlite"), fill)
        let others = BackendRegistry.standard.filter { $0.type != "sqlite" }
        #expect(try setup(directory.path, "lmdb", factories: others).backendToConvert() == nil)
        #expect(try setup(directory.path, "memory").backendToConvert() == nil)
        let error = #expect(throws: StorageError.self) {
            try setup(directory.path, "lmdb", options: ["map_bytes": .string("plenty")]).backendToConvert()
        }
        #expect(error?.code == .invalid)
    }

    @Test(arguments: [("plugin:page", "page"), ("lmdb", "lmdb")])
    func `a plugin backend's name is its marker without the plugin prefix`(marker: String, name: String) {
        #expect(BackendSetup.Selection(type: "any", options: [:], marker: marker).name == name)
    }
}
