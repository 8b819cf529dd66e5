import Foundation
import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// The content of a fake backend, which persists across opens.
final class FakeBackendContent {
    private(set) var backend: FakeBackend
    /// Changes an operation before it reaches the backend; `nil` drops it.
    var altering: ((StorageOperation) -> StorageOperation?)?

    init(durable: Bool = true) { backend = FakeBackend(durable: durable) }

    func open() -> any StorageBackend {
        backend = backend.reopened()
        return altering.map { AlteringBackend(backend, $0) } ?? backend
    }

    /// Changes the content without the storage's knowledge.
    func change(_ body: (inout FakeBackend.Content) -> Void) { backend.state.withLock { body(&$0.content) } }
}

/// A backend that reports success, but stores something other than its input.
///
/// `nonisolated(unsafe)`: a test sets the closure before it opens the backend, and does not change it afterwards.
private final class AlteringBackend: StorageBackend {
    private let backend: FakeBackend
    private nonisolated(unsafe) let altering: (StorageOperation) -> StorageOperation?

    init(_ backend: FakeBackend, _ altering: @escaping (StorageOperation) -> StorageOperation?) {
        self.backend = backend
        self.altering = altering
    }

    var capabilities: BackendCapabilities { backend.capabilities }
    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? { try backend.read(partition, key) }
    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try backend.scan(request) }
    func apply(_ batch: [StorageOperation]) throws(StorageError) { try backend.apply(batch.compactMap(altering)) }
    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try backend.metadata(scope, name)
    }
    func statistics() throws(StorageError) -> BackendStatistics { try backend.statistics() }
    func close() throws(StorageError) { try backend.close() }
    func destroy() throws(StorageError) { try backend.destroy() }
}

/// A node's filled directory of the type `old`, and a missing one of the type `new`.
final class ConversionWorld {
    struct Content: Equatable {
        var identity: UInt64
        var note: [UInt8]?
        var states: [PartitionState] = []
        var digests: [PartitionDigest] = []
        var records: [Key: Record] = [:]
    }

    static let partitions = StorageFixture.partitions
    let old: TestDirectory
    let new: TestDirectory
    let oldBackend = FakeBackendContent()
    let newBackend = FakeBackendContent()

    init() throws {
        old = try TestDirectory(isCreated: false)
        new = try TestDirectory(isCreated: false)
        try withStorage(old.path, "old", oldBackend) { storage, _ in
            for number in 0..<20 {
                let key = try key("key/\(number)")
                let partition = key.partition(of: ConversionWorld.partitions)
                try storage.write(partition, key, UInt64(number + 1), number % 7 == 0 ? nil : "value \(number)")
            }
            for index in 0..<ConversionWorld.partitions {
                var state = PartitionState.empty
                state.membership = Membership(initial: [NodeID(1), NodeID(2)])
                state.promised = Ballot(counter: UInt64(index + 5), node: NodeID(2))
                storage.save(PartitionID(UInt16(index)), state)
            }
            storage.saveNodeMetadata("note", Array("who I am".utf8))
            storage.commit()
        }
    }

    private func withStorage<Result>(
        _ path: String, _ type: String, _ stored: FakeBackendContent,
        _ body: (NodeStorage, DataDirectory) throws -> Result
    ) throws -> Result {
        let directory = try DataDirectory(path: path, backendType: type)
        let storage = try NodeStorage(
            directory: directory, backend: stored.open(), partitions: ConversionWorld.partitions,
            settings: StorageFixture.small, notify: { _ in })
        let result = Swift.Result { try body(storage, directory) }
        try storage.stop()
        return try result.get()
    }

    func content(_ path: String, _ type: String, _ stored: FakeBackendContent) throws -> Content {
        try withStorage(path, type, stored) { storage, directory in
            var content = Content(identity: directory.identity, note: try storage.nodeMetadata("note"))
            for index in 0..<ConversionWorld.partitions {
                let partition = PartitionID(UInt16(index))
                content.states.append(storage.state(of: partition))
                content.digests.append(storage.digest(of: partition))
                content.records.merge(try storage.everything(partition)) { $1 }
            }
            return content
        }
    }

    func place(_ path: String, _ type: String, _ stored: FakeBackendContent) -> StorageConversion.Place {
        StorageConversion.Place(path: path, type: type) { _ throws(StorageError) in stored.open() }
    }

    @discardableResult
    func convert(
        to type: String = "new", stored: FakeBackendContent? = nil, disk: any StorageDisk = SystemDisk()
    ) throws -> StorageConversion.Summary {
        try StorageConversion(
            from: place(old.path, "old", oldBackend), to: place(new.path, type, stored ?? newBackend),
            partitions: ConversionWorld.partitions, disk: disk, limits: FlushJob.Limits(operations: 6, bytes: 8 << 10)
        ).run(nodeMetadataNames: { _ in ["note", "absent"] }, report: { _ in })
    }

    /// The names of everything below a directory, so that a test can check that nothing was touched.
    func listing(_ path: String) -> [String] {
        (FileManager.default.subpaths(atPath: path) ?? []).filter { !$0.hasSuffix("lock") }.sorted()
    }

    func has(_ name: String, in path: String) -> Bool { FileManager.default.fileExists(atPath: "\(path)/.kv/\(name)") }

    func write(_ text: String, _ name: String, in path: String) throws {
        try Data(text.utf8).write(to: URL(fileURLWithPath: "\(path)/.kv/\(name)"))
    }
}

/// The code of the storage error that `body` throws; `nil` when it throws none.
func code(_ body: () throws -> Void) -> StorageError.Code? {
    do {
        try body()
        return nil
    } catch {
        return (error as? StorageError)?.code
    }
}

/// Whether a directory can be opened. It is then closed again.
func opens(_ path: String, _ type: String) -> Bool {
    code { try DataDirectory(path: path, backendType: type).release() } == nil
}
