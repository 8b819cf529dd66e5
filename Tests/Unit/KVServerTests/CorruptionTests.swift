import Foundation
import KVBackends
import KVPluginBackend
import KVProtocols
import Logging
import Testing

@testable import KVServer
@testable import KVStorage

/// Its records and scans are corrupt, and its writes crash.
private final class CorruptBackend: StorageBackend {
    let capabilities = BackendCapabilities(atomicBatches: true, durable: true, orderedScan: true)

    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        throw StorageError(.damaged, "record")
    }
    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        guard let after = request.after else { throw StorageError(.damaged, "page") }
        return ScanPage(entries: [ScanPage.Entry(key: after, record: nil)], isLast: false)
    }
    func apply(_ batch: [StorageOperation]) throws(StorageError) { abort() }
    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? { nil }
    func statistics() throws(StorageError) -> BackendStatistics { throw StorageError(.io, "transient") }
    func close() throws(StorageError) {}
    func destroy() throws(StorageError) {}
}

private func directory(_ name: String) -> String {
    "\(FileManager.default.temporaryDirectory.path)/kv-corruption-\(name)"
}

private func monitored(in path: String) throws -> MonitoredBackend {
    try MonitoredBackend(CorruptBackend(), marker: CorruptionMarker(dataDirectory: path), corruptionReason: nil)
}

@Suite struct CorruptionTests {
    @Test func `a corrupt scan marks the backend as corrupt, but a corrupt record or IO error does not`() throws {
        let (backend, key) = (try monitored(in: directory(UUID().uuidString)), try Key("key"))
        #expect(throws: StorageError.self) { try backend.read(PartitionID(0), key) }
        #expect(throws: StorageError.self) { try backend.statistics() }
        #expect(backend.corruptionReason == nil)
        for after in [nil, key] {
            #expect(throws: StorageError.self) {
                try backend.scan(ScanRequest(partition: PartitionID(0), after: after, limit: 1))
            }
        }
        #expect(backend.corruptionReason == "damaged: page")
    }

    @Test func `crashes during writes are counted, and do not repeat forever`() async throws {
        let path = directory("\(getpid())")
        defer { try? FileManager.default.removeItem(atPath: path) }
        try DataDirectory(path: path, backendType: "file").release()
        for count in 1...MonitoredBackend.maximumCrashes {
            await #expect(processExitsWith: .failure) { try monitored(in: directory("\(getppid())")).apply([]) }
            try #require(try CorruptionMarker(dataDirectory: path).crashCount() == count)
        }
        let error = #expect(throws: StorageError.self) { try monitored(in: path).apply([]) }
        #expect(error?.code == .damaged)
    }

    @Test func `repeated incidents keep the newest corrupt copies and all other old data`() throws {
        let path = directory(UUID().uuidString)
        defer { try? FileManager.default.removeItem(atPath: path) }
        try DataDirectory(path: path, backendType: "file").release()
        let other = try DataDirectory.setAside(path)
        let marker = CorruptionMarker(dataDirectory: path)
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        var kept: [String] = []
        for incident in 1...6 {
            try DataDirectory(path: path, backendType: "file").release()
            try DataQuarantine(path: path, logger: logger).moveData(reason: "\(incident)")
            #expect(try marker.reason() == nil)
            kept = try marker.quarantinedDirectories().map { copy in
                let marker = CorruptionMarker(dataDirectory: copy)
                let reason = try marker.reason() ?? ""
                // The file system's clock may not advance between two incidents.
                let date = Date(timeIntervalSince1970: Double(reason) ?? 0)
                try FileManager.default.setAttributes([.modificationDate: date], ofItemAtPath: marker.reasonPath)
                return reason
            }
        }
        #expect(kept.sorted() == ["4", "5", "6"])
        #expect(try DataDirectory.storedBackendType(of: other) == "file")
    }

    @Test(arguments: ["monday.kvs", "20270102.log", "1.sst", nil])
    func `only the files of RocksDB are deleted from its directory`(foreign: String?) throws {
        let path = directory(UUID().uuidString)
        defer { try? FileManager.default.removeItem(atPath: path) }
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let files = RocksDBPlugin.factory().files
        let kept = foreign.map { [$0] } ?? []
        func fill() throws -> DataDirectory {
            let data = try DataDirectory(path: path, backendType: "rocksdb")
            try FileManager.default.createDirectory(atPath: "\(path)/rocksdb", withIntermediateDirectories: false)
            for name in ["CURRENT", "MANIFEST-000005", "000012.log", "1000013.sst", "kv-reserve"] + kept {
                try Data("some content".utf8).write(to: URL(filePath: "\(path)/rocksdb/\(name)"))
            }
            return data
        }
        for _ in 1...5 {
            try fill().release()
            try DataQuarantine(path: path, logger: logger, backendFiles: { files }).moveData(reason: "test")
        }
        #expect(try CorruptionMarker(dataDirectory: path).quarantinedDirectories().count == (foreign == nil ? 3 : 5))

        let data = try fill()
        defer { data.release() }
        try data.switchLocation(toBackend: "lmdb")
        try data.removeLeftovers { _ in
            DataDirectory.Leftover(files: files) { () throws(StorageError) in throw StorageError(.damaged, "test") }
        }
        #expect(!FileManager.default.fileExists(atPath: "\(path)/rocksdb"))
        #expect((try? FileManager.default.contentsOfDirectory(atPath: "\(path)/rocksdb-other-files-1")) ?? [] == kept)
    }

    @Test(arguments: [false, true])
    func `a copy of a key's file is not deleted with its store`(hasCopy: Bool) throws {
        let path = directory(UUID().uuidString)
        defer { try? FileManager.default.removeItem(atPath: path) }
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let factory = try #require(BackendRegistry.standard.first { $0.type == "file" })
        let keys = try ["short", "copied", String(repeating: "long", count: 100)].map { try Key($0) }
        func fill() throws -> DataDirectory {
            let data = try DataDirectory(path: path, backendType: "file")
            let backend = try factory.open(BackendContext(path: path, partitions: 1))
            let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: 1)
            try backend.apply(keys.map { .put(PartitionID(0), $0, Record(key: $0, version: version, value: [7])) })
            try backend.close()
            // Like `cp -a`, this gives a record's attributes to a file with another name.
            if hasCopy { try FileManager.default.moveItem(atPath: "\(path)/copied", toPath: "\(path)/mine") }
            return data
        }
        for _ in 1...5 {
            try fill().release()
            try DataQuarantine(path: path, logger: logger, backendFiles: { factory.files }).moveData(reason: "test")
        }
        #expect(try CorruptionMarker(dataDirectory: path).quarantinedDirectories().count == (hasCopy ? 5 : 3))

        let data = try fill()
        defer { data.release() }
        try data.switchLocation(toBackend: "lmdb")
        try data.removeLeftovers { _ in
            DataDirectory.Leftover(files: factory.files) { () throws(StorageError) in
                throw StorageError(.damaged, "test")
            }
        }
        let visible = try FileManager.default.contentsOfDirectory(atPath: path).filter { !$0.hasPrefix(".") }
        #expect(visible == (hasCopy ? ["mine"] : []))
    }

    @Test func `a corrupt copy with a file of unknown origin is never deleted`() throws {
        let path = directory(UUID().uuidString)
        defer { try? FileManager.default.removeItem(atPath: path) }
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        for incident in 1...5 as ClosedRange<UInt8> {
            try DataDirectory(path: path, backendType: "plugin").release()
            try Data([incident]).write(to: URL(filePath: "\(path)/monday.kvs"))
            try DataQuarantine(path: path, logger: logger).moveData(reason: "test")
        }
        let copies = try CorruptionMarker(dataDirectory: path).quarantinedDirectories()
        #expect(
            try copies.flatMap { try Data(contentsOf: URL(filePath: "\($0)/monday.kvs")) }.sorted() == [1, 2, 3, 4, 5])
    }
}
