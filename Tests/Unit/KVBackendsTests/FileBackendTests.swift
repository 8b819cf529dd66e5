import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVFileBackend

@Suite struct FileBackendTests {
    private func open(_ directory: TestDirectory) throws(StorageError) -> FileBackend {
        try FileBackend(BackendContext(path: directory.path, partitions: 8))
    }

    private func content(_ path: String) throws -> [UInt8] { Array(try Data(contentsOf: URL(fileURLWithPath: path))) }

    @Test("a value is stored as the entire content of a file named after its key")
    func plainFiles() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        try backend.put(Key("mykey"), Array("myvalue".utf8))
        try backend.put(Key("grüße 日本"), [1])
        try backend.put(Key("a/b"), [2])
        try backend.put(Key("gone"), nil)
        #expect(try content("\(directory.path)/mykey") == Array("myvalue".utf8))
        #expect(output(of: "/bin/cat", ["\(directory.path)/mykey"]) == "myvalue")
        let visible = try FileManager.default.contentsOfDirectory(atPath: directory.path).filter { !$0.hasPrefix(".") }
        #expect(Set(visible) == ["mykey", "grüße 日本", "a%2Fb"])
    }

    @Test("files are accessible only to their owner")
    func modes() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        try backend.apply([
            .put(Key("k").partition, Key("k"), record(Key("k"), [1])),
            .put(Key("t").partition, Key("t"), record(Key("t"), nil)),
            .metadata(.node, "m", [1]),
        ])
        #expect(directory.files.count == 3)
        for file in directory.files {
            let mode = try FileManager.default.attributesOfItem(atPath: file)[.posixPermissions] as? Int
            #expect(mode == 0o600, "\(file)")
        }
    }

    @Test("a manually extended or truncated file is detected, even for an empty value", arguments: [0, 1, 5000])
    func changedLength(length: Int) throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        let key = try Key("key")
        let file = "\(directory.path)/key"
        try backend.put(key, [UInt8](repeating: 7, count: length))
        let handle = try FileHandle(forUpdating: URL(fileURLWithPath: file))
        try handle.truncate(atOffset: UInt64(length + 1))
        #expect(code { _ = try backend.read(key.partition, key) } == .damaged)
        #expect(code { _ = try backend.version(key.partition, key) } == .damaged)
        try handle.truncate(atOffset: UInt64(length))
        #expect(try backend.value(key)?.count == length)
        if length > 0 {
            try handle.truncate(atOffset: UInt64(length - 1))
            #expect(code { _ = try backend.read(key.partition, key) } == .damaged)
        }
        try handle.close()
    }

    @Test("a directory in place of a record is reported as corruption, with its path")
    func directoryInPlace() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        let key = try Key("key")
        let file = "\(directory.path)/key"
        try backend.put(key, [1])
        try FileManager.default.removeItem(atPath: file)
        try FileManager.default.createDirectory(atPath: file, withIntermediateDirectories: false)
        let error = #expect(throws: StorageError.self) { try backend.read(key.partition, key) }
        #expect(error?.code == .damaged)
        #expect(error?.path == file)
    }

    @Test("swapped value files are detected")
    func swappedFiles() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        let (one, two) = (try Key("one"), try Key("two"))
        try backend.put(one, Array("same".utf8))
        try backend.put(two, Array("size".utf8))
        try FileManager.default.moveItem(atPath: "\(directory.path)/one", toPath: "\(directory.path)/.swap")
        try FileManager.default.moveItem(atPath: "\(directory.path)/two", toPath: "\(directory.path)/one")
        try FileManager.default.moveItem(atPath: "\(directory.path)/.swap", toPath: "\(directory.path)/two")
        #expect(code { _ = try backend.read(one.partition, one) } == .damaged)
        #expect(code { _ = try backend.read(two.partition, two) } == .damaged)
    }

    @Test("a symbolic link in the place of a record is not followed, and a write replaces it")
    func links() throws {
        let directory = try TestDirectory()
        let outside = try TestDirectory()
        let secret = "\(outside.path)/secret"
        try Data("secret".utf8).write(to: URL(fileURLWithPath: secret))
        let backend = try open(directory)
        let key = try Key("link")
        try backend.put(key, [1])
        try FileManager.default.removeItem(atPath: "\(directory.path)/link")
        try FileManager.default.createSymbolicLink(atPath: "\(directory.path)/link", withDestinationPath: secret)
        #expect(code { _ = try backend.read(key.partition, key) } == .damaged)
        try backend.put(key, [2], 2)
        #expect(try backend.value(key) == [2])
        #expect(try content(secret) == Array("secret".utf8))
        try FileManager.default.createSymbolicLink(atPath: "\(directory.path)/other", withDestinationPath: secret)
        try backend.close()
        let reopened = try open(directory)
        #expect(try reopened.read(Key("other").partition, Key("other")) == nil)
        #expect(try reopened.statistics().details.first { $0.name == "ignored_files" }?.value == 1)
    }

    @Test("a directory or a pipe in the place of a record is an error, not a hang")
    func strangeEntries() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        let key = try Key("k")
        try backend.put(key, [1])
        try FileManager.default.removeItem(atPath: "\(directory.path)/k")
        #expect(mkfifo("\(directory.path)/k", 0o600) == 0)
        #expect(code { _ = try backend.read(key.partition, key) } == .damaged)
        try FileManager.default.removeItem(atPath: "\(directory.path)/k")
        #expect(code { _ = try backend.read(key.partition, key) } == .damaged)
        try FileManager.default.createDirectory(atPath: "\(directory.path)/k", withIntermediateDirectories: false)
        #expect(code { _ = try backend.read(key.partition, key) } == .damaged)
        try Data([7]).write(to: URL(filePath: "\(directory.path)/k/mine"))
        try backend.put(key, [3], 3)
        #expect(try backend.value(key) == [3])
        #expect(try content("\(directory.path)/.kv-foreign/1/k/mine") == [7])
    }

    @Test("files of other programs are listed as corrupt, never served")
    func foreignFiles() throws {
        let directory = try TestDirectory()
        try Data("hello".utf8).write(to: URL(fileURLWithPath: "\(directory.path)/README"))
        try Data("x".utf8).write(to: URL(fileURLWithPath: "\(directory.path)/%2e"))
        try FileManager.default.createDirectory(
            atPath: "\(directory.path)/lost+found", withIntermediateDirectories: false)
        let backend = try open(directory)
        let key = try Key("README")
        #expect(code { _ = try backend.read(key.partition, key) } == .damaged)
        #expect(try backend.statistics().keys == 1)
        try backend.put(Key("lost+found"), [1])
        #expect(try backend.value(Key("lost+found")) == [1])
    }

    @Test("a key belongs to the partition of its slot")
    func partitions() throws {
        let directory = try TestDirectory()
        defer { withExtendedLifetime(directory) {} }
        let backend = try open(directory)
        let key = try Key("k")
        let other = PartitionID((key.partition.rawValue + 1) % 8)
        #expect(code { try backend.apply([.put(other, key, record(key, [1]))]) } == .invalid)
        #expect(try backend.read(other, key) == nil)
    }

    @Test("temporary files left by a crash are removed, and an interrupted wipe is completed")
    func crashLeftovers() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        let key = try Key("k")
        let other = try Key("{x}other")
        try #require(key.partition != other.partition)
        try backend.put(key, [1])
        try backend.put(other, [2])
        try backend.apply([.metadata(.partition(key.partition), "m", [1])])
        try backend.close()
        let temporary = "\(directory.path)/.backend-temporary/17"
        try Data([1]).write(to: URL(fileURLWithPath: temporary))
        let mark = "\(directory.path)/.backend-metadata/\(FileDirectories.wipeMarkerName(key.partition))"
        try Data().write(to: URL(fileURLWithPath: mark))
        let reopened = try open(directory)
        #expect(!FileManager.default.fileExists(atPath: temporary))
        #expect(!FileManager.default.fileExists(atPath: mark))
        #expect(try reopened.read(key.partition, key) == nil)
        #expect(try reopened.metadata(.partition(key.partition), "m") == nil)
        #expect(try reopened.value(other) == [2])
    }

    @Test("if a crash leaves both a value and a tombstone, the newer one is kept", arguments: [true, false])
    func crashBetweenPlaces(isTombstoneNewer: Bool) throws {
        let directory = try TestDirectory()
        let key = try Key("k")
        let name = "\(directory.path)/k"
        let backend = try open(directory)
        try backend.put(key, [1], isTombstoneNewer ? 1 : 2)
        try FileManager.default.moveItem(atPath: name, toPath: "\(name).aside")
        try backend.put(key, nil, isTombstoneNewer ? 2 : 1)
        try FileManager.default.moveItem(atPath: "\(name).aside", toPath: name)
        try backend.close()
        let reopened = try open(directory)
        #expect(try reopened.read(key.partition, key)?.isTombstone == isTombstoneNewer)
        #expect(try reopened.read(key.partition, key)?.version.sequence == 2)
        #expect(directory.files.count == 1)
    }

    @Test("file names and keys correspond one to one")
    func names() throws {
        for text in [".", "..", "a/b", "%", "%2F", "lost+found", "lost+foun", ".x", "x.", "\u{7F}", "\n", "日本"] {
            let key = try Key(text)
            #expect(FileName.key(of: FileName.name(of: key)) == key, "\(text)")
        }
        #expect(FileName.name(of: try Key("plain.txt")) == "plain.txt")
        #expect(FileName.name(of: try Key(".a/%")) == "%2Ea%2F%25")
        for name in ["%2f", "%41", "%", "%2", "%zz", ".a", "", "lost+found", "%~00"] {
            #expect(FileName.key(of: name) == nil)
        }
        #expect(FileName.name(of: try Key(String(repeating: "a", count: 255))).utf8.count == 255)
        #expect(FileName.isHashed(FileName.name(of: try Key(String(repeating: "a", count: 256)))))
    }

    @Test("the key index behaves like a sorted dictionary")
    func index() throws {
        var index = KeyIndex()
        var model: [Key: KeyIndex.Location] = [:]
        var state: UInt64 = 1
        func random(_ bound: UInt64) -> UInt64 {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return (state >> 33) % bound
        }
        for step in 0..<20_000 {
            let key = try Key(String(repeating: "k", count: Int(random(3))) + "\(random(2000))")
            if random(3) == 0 {
                #expect(index.remove(key) == model.removeValue(forKey: key))
            } else {
                let location: KeyIndex.Location = random(2) == 0 ? .value : .tombstone
                #expect(index.set(key, location) == model.updateValue(location, forKey: key))
            }
            #expect(index.count == model.count)
            guard step % 1000 == 0 else { continue }
            let sorted = model.keys.sorted()
            #expect(index.page(after: nil, prefix: [], limit: .max).keys == sorted)
            #expect(
                index.page(after: key, prefix: [107], limit: 10).keys
                    == Array(sorted.filter { $0 > key && $0.hasPrefix([107]) }.prefix(10)))
            for known in sorted.prefix(50) { #expect(index.location(of: known) == model[known]) }
        }
    }
}
