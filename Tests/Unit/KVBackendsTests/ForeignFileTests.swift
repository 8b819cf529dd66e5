import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVFileBackend
@testable import KVStorage

/// A node's storage on the file backend, with a user's files among the keys.
@Suite final class ForeignFileTests {
    private let place: TestDirectory
    private let partition = PartitionID(0)
    private var storage: NodeStorage!
    private let events = Monitor<[StorageEvent]>([])
    private var records: [Key: Record] = [:]
    private var sequence: UInt64 = 0

    init() throws {
        place = try TestDirectory()
        try open()
        try storage.raise(to: ClusterLevel.manifests)
    }

    private func open() throws {
        storage = try NodeStorage(
            stepped: DataDirectory(path: place.path, backendType: "file"),
            backend: FileBackend(BackendContext(path: place.path, partitions: 1)), partitions: 1,
            settings: NodeStorage.Settings(seed: 9, segmentBytes: 64 << 10), clock: .system
        ) { [events] event in events.update { $0.append(event) } }
    }

    private func sync() {
        storage.commit()
        storage.runWorkers()
        for event in events.update({ exchange(&$0, with: []) }) { storage.handle(event) }
    }

    private func flush() throws {
        for _ in 0..<4 {
            storage.tick(nowMilliseconds: storage.nowMilliseconds + 10_000)
            sync()
        }
        try #require(storage.flushedPosition == storage.appendedPosition)
    }

    private func crash() throws {
        sync()
        try storage.backend.close()
        storage.directory.release()
        events.update { $0 = [] }
    }

    private func restart() throws {
        try crash()
        try open()
    }

    private func put(_ name: String, _ value: [UInt8]? = [1]) throws {
        let key = try Key(name)
        sequence += 1
        records[key] = record(key, value, sequence)
        storage.put(partition, key, records[key]!, replacing: try storage.version(partition, key))
    }

    /// Replaces a file as an editor does, which drops its attributes.
    private func save(_ text: String, as name: String) throws {
        try Data(text.utf8).write(to: URL(filePath: "\(place.path)/.saving"))
        try #require(rename("\(place.path)/.saving", "\(place.path)/\(name)") == 0)
    }

    /// Makes the file a copy of another key's record, as `cp -a` does.
    private func addHeader(to name: String, content: String) throws {
        let header = RecordHeader(record(try Key("original"), Array(content.utf8)))
        try OpenDirectory(opening: place.path).openFile(name)?.setHeader(header)
    }

    private func requireIntact() throws {
        try #require(storage.inconsistentPartitions == [])
        let expected = records.keys.sorted().map { ScanPage.Entry(key: $0, record: records[$0]) }
        try #require(try storage.scan(ScanRequest(partition: partition, limit: 1_000)).entries == expected)
        try #require(try storage.view.scanDigest(of: partition, values: true).digest == storage.digest(of: partition))
    }

    private func unproven() throws -> [String: Bool] {
        var names: [String: Bool] = [:]
        try storage.backend.keyFiles?.forEachUnprovenFile { names[$0] = $1 }
        return names
    }

    private var contents: Set<String> {
        let files = place.files.filter { !$0.contains("/.kv/") && !$0.contains("/.backend") }
        return Set(files.map { String(decoding: FileManager.default.contents(atPath: $0)!, as: UTF8.self) })
    }

    @Test(arguments: 1...8 as ClosedRange<UInt64>)
    func `files and keys that compete for names both survive writes, wipes and crashes`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var saved: Set<String> = []
        for step in 0..<80 {
            let name = "name\(random.below(6))"
            let key = try Key(name)
            switch random.below(16) {
            case 0..<3: try put(name)
            case 3..<5: try put(name, nil)
            case 5..<7:
                if let old = records.removeValue(forKey: key) { storage.purge(partition, key, replacing: old.version) }
            case 7:
                storage.wipe(partition)
                records = [:]
            case 8..<12 where !FileManager.default.fileExists(atPath: "\(place.path)/\(name)"):
                try save(saved.insert("mine \(step)").memberAfterInsert, as: name)
                if step.isMultiple(of: 2) { try addHeader(to: name, content: "mine \(step)") }
            case 8..<14: try flush()
            default: try restart()
            }
            try requireIntact()
        }
        try storage.backend.destroy()
        #expect(contents == saved && !saved.isEmpty)
    }

    @Test func `a copy of a record under another name is not a key`() throws {
        try put("config", Array("old".utf8))
        try flush()
        _ = try #require(output(of: "/bin/cp", ["-a", "\(place.path)/config", "\(place.path)/config.bak"]))
        try put("config", Array("new".utf8))
        try restart()
        try requireIntact()
        #expect(try unproven() == ["config.bak": false])
        try put("config.bak", Array("key".utf8))
        try flush()
        #expect(contents == ["old", "new", "key"])
    }

    @Test func `a record without its attributes stays corrupt until its loss is accepted`() throws {
        for name in ["edited", "other"] { try put(name) }
        try flush()
        try save("by hand", as: "edited")
        try save("mine", as: "notes")
        let key = try Key("edited")
        for _ in 0..<2 {
            try restart()
            #expect(storage.inconsistentPartitions == [partition])
            #expect(code { _ = try storage.read(partition, key) } == .damaged)
            #expect(try unproven() == ["edited": true, "notes": true])
            try flush()
        }
        #expect(try storage.acceptLoss(in: partition) == [key, Key("notes")])
        records[key] = nil
        try flush()
        try restart()
        try requireIntact()
        #expect(contents.isSuperset(of: ["by hand", "mine"]))
    }

    @Test(arguments: ["edited", String(repeating: "long", count: 100)])
    func `an offline copy ignores other files, but names a record without attributes`(name: String) throws {
        try put(name)
        try flush()
        try crash()
        let file = try #require(
            FileManager.default.contentsOfDirectory(atPath: place.path).first { !$0.hasPrefix(".") })
        let source = StorageConversion.Place(path: place.path, type: "file") { [place] _ throws(StorageError) in
            try FileBackend(BackendContext(path: place.path, partitions: 1))
        }
        func keys() throws -> [Key] {
            var keys: [Key] = []
            try source.records(1) { keys += $0.map(\.key) }
            return keys
        }
        try save("mine", as: "notes")
        #expect(try keys() == [Key(name)])
        try #require(rename("\(place.path)/notes", "\(place.path)/\(file)") == 0)
        let error = #expect(throws: StorageError.self) { try keys() }
        #expect(error?.path == "\(place.path)/\(file)")
        try FileManager.default.removeItem(atPath: "\(place.path)/\(file)")
        #expect(try keys() == [])
    }

    @Test func `a directory whose keys have all lost their attributes is rejected despite its marker`() throws {
        for name in ["a", "b", "c"] { try put(name) }
        try flush()
        for name in ["a", "b", "c"] { try save("copied", as: name) }
        let error = #expect(throws: StorageError.self) { try self.restart() }
        #expect(error?.code == .damaged && error?.message.contains("rsync -aX") == true)
    }
}
