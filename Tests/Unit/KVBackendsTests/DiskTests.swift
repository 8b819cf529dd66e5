import Foundation
import KVConformance
import KVProtocols
import KVTestSupport
import Testing

/// A small file system, mounted on a directory. Only root may mount.
private final class SmallDisk {
    let directory: TestDirectory
    private let image = try? TestDirectory()

    /// Mounts a disk in memory, or ext4 in a file if `blocks` gives a block size in bytes. `nil` if this user or system
    /// cannot mount one.
    init?(megabytes: Int, blocks: Int? = nil) throws {
        directory = try TestDirectory()
        guard geteuid() == 0 else { return nil }
        guard let blocks else {
            let options = ["-t", "tmpfs", "-o", "size=\(megabytes)m", "kv-test", directory.path]
            guard output(of: "/bin/mount", options) != nil else { return nil }
            return
        }
        let file = "\(try #require(image).path)/ext4"
        guard output(of: "/usr/bin/truncate", ["-s", "\(megabytes)M", file]) != nil,
            output(of: "/usr/bin/env", ["mkfs.ext4", "-q", "-b", "\(blocks)", file]) != nil,
            output(of: "/bin/mount", ["-o", "loop", file, directory.path]) != nil,
            chmod(directory.path, 0o700) == 0
        else { return nil }
    }

    deinit { _ = output(of: "/bin/umount", ["-l", directory.path]) }

    static let isAvailable: Bool = {
        guard let disk = try? SmallDisk(megabytes: 1) else { return false }
        let file = "\(disk.directory.path)/x"
        // Older kernels have no user attributes on tmpfs.
        return FileManager.default.createFile(atPath: file, contents: nil)
            && output(of: "/usr/bin/env", ["python3", "-c", "import os; os.setxattr('\(file)', 'user.x', b'1')"]) != nil
    }()
}

@Suite(.serialized) struct DiskTests {
    @Test(
        "a full disk is an error that the backend survives",
        .enabled(if: SmallDisk.isAvailable, "needs root and tmpfs"),
        arguments: TestedBackend.durable)
    func fullDisk(subject: TestedBackend) throws {
        let disk = try #require(try SmallDisk(megabytes: 12))
        let store = try TestDirectory(in: disk.directory.path)
        var backend = try subject.open(store)
        let value = [UInt8](repeating: 0x5A, count: 64 << 10)
        var stored: [Key] = []
        var failure: StorageError?
        for number in 0..<400 where failure == nil {
            let key = try Key("key-\(number)")
            do {
                try backend.put(key, value)
                stored.append(key)
            } catch {
                failure = error
            }
        }
        #expect(failure?.code == .full, "\(String(describing: failure))")
        #expect(stored.count > 20)
        for key in stored { #expect(try backend.value(key) == value) }
        #expect(code { try backend.put(Key("again"), value + value) } == .full)
        #expect(output(of: "/bin/mount", ["-o", "remount,size=48m", disk.directory.path]) != nil)
        for number in 0..<20 { try backend.put(Key("more-\(number)"), value) }
        for key in stored { #expect(try backend.value(key) == value) }
        try backend.close()
        backend = try subject.open(store)
        for key in stored { #expect(try backend.value(key) == value) }
        #expect(try backend.statistics().keys >= UInt64(stored.count + 20))
        try backend.close()
    }

    @Test(
        "RocksDB does not try to resume until the disk has space for its in-memory data", .needsExamples,
        .enabled(if: SmallDisk.isAvailable, "needs root and tmpfs"))
    func noSpace() throws {
        let disk = try #require(try SmallDisk(megabytes: 12))
        let store = try TestDirectory(in: disk.directory.path)
        let backend = try #require(TestedBackend.named("plugin:rocksdb")).open(store)
        let value = [UInt8](repeating: 0x5A, count: 64 << 10)
        func rejection() -> StorageError? {
            for number in 0..<400 {
                do { try backend.put(Key("key-\(number)"), value) } catch { return error as? StorageError }
            }
            return nil
        }
        #expect(rejection()?.code == .full)
        for _ in 0..<3 {
            let error = rejection()
            #expect(
                error?.code == .full && error?.message.contains("still full") == true, "\(String(describing: error))")
        }
        #expect(output(of: "/bin/mount", ["-o", "remount,size=64m", disk.directory.path]) != nil)
        #expect(rejection() == nil)
        try backend.close()
    }

    #if SQLite
    @Test("deletions use little space in sqlite's log")
    func shortDeletions() throws {
        let store = try TestDirectory()
        let backend = try #require(TestedBackend.named("sqlite")).open(store)
        func log() throws -> UInt64 {
            try #require(try backend.statistics().details.first { $0.name == "log_bytes" }).value
        }
        let keys = try (0..<50).map { try Key("key-\($0)") }
        for key in keys { try backend.put(key, [UInt8](repeating: 1, count: 64 << 10)) }
        let before = try log()
        for key in keys { try backend.put(key, nil, 2) }
        #expect(try log() - before < 1 << 20)
        try backend.close()
    }

    @Test(
        "sqlite accepts deletes, and then values, on a disk that its values have filled",
        .enabled(if: SmallDisk.isAvailable, "needs root and tmpfs"))
    func deletesOnAFullDisk() throws {
        let disk = try #require(try SmallDisk(megabytes: 12))
        let store = try TestDirectory(in: disk.directory.path)
        let backend = try #require(TestedBackend.named("sqlite")).open(store)
        let value = [UInt8](repeating: 0x5A, count: 256 << 10)
        let keys = try (0..<100).map { try Key("key-\($0)") }
        let stored = keys.prefix { key in code { try backend.put(key, value) } == nil }
        #expect(20..<100 ~= stored.count)
        for key in stored { try backend.put(key, nil, 2) }
        for key in stored { try backend.put(key, value, 3) }
        for key in stored { #expect(try backend.value(key) == value) }
        try backend.close()
    }

    @Test(
        "sqlite truncates its log when the disk is nearly full",
        .enabled(if: SmallDisk.isAvailable, "needs root and tmpfs"))
    func longLog() throws {
        let disk = try #require(try SmallDisk(megabytes: 24))
        let store = try TestDirectory(in: disk.directory.path)
        let backend = try #require(TestedBackend.named("sqlite")).open(store)
        func value(_ round: UInt8) -> [UInt8] { [UInt8](repeating: round, count: 64 << 10) }
        func log() throws -> UInt64? { try backend.statistics().details.first { $0.name == "log_bytes" }?.value }
        let keys = try (0..<50).map { try Key("key-\($0)") }
        for key in keys { try backend.put(key, value(1)) }
        #expect(try #require(try log()) > 3 << 20)
        for round in UInt8(2)...4 { for key in keys { try backend.put(key, value(round), UInt64(round)) } }
        #expect(try log() == 0)
        #expect(try backend.statistics().bytesFree > 12 << 20)
        for key in keys { #expect(try backend.value(key) == value(4)) }
        try backend.put(keys[0], [1], 5)
        #expect(try backend.value(keys[0]) == [1])
        try backend.close()
    }

    @Test(
        "sqlite opens an uncheckpointed log on a full disk if there is space for the log's index",
        .enabled(if: SmallDisk.isAvailable, "needs root and tmpfs"), arguments: [0, 256])
    func fullDiskWithLog(spareKilobytes: Int) throws {
        let disk = try #require(try SmallDisk(megabytes: 12))
        try openFull(disk, spareKilobytes: spareKilobytes, opens: spareKilobytes > 0)
    }

    /// SQLite itself allocates only one block for each 4 KiB of the index. Writing to the remaining blocks would crash
    /// the process.
    @Test(
        "sqlite does not crash on a full disk with 1 KiB blocks",
        .enabled(if: (try? SmallDisk(megabytes: 12, blocks: 1024)) != nil, "needs root, ext4 and loop devices"),
        arguments: [16, 256])
    func smallBlocks(spareKilobytes: Int) throws {
        let disk = try #require(try SmallDisk(megabytes: 24, blocks: 1024))
        try openFull(disk, spareKilobytes: spareKilobytes, opens: spareKilobytes == 256)
    }

    /// Opens the files of a killed process with little free space, and then with plenty.
    private func openFull(_ disk: SmallDisk, spareKilobytes: Int, opens: Bool) throws {
        let subject = try #require(TestedBackend.named("sqlite"))
        let first = try TestDirectory()
        let backend = try subject.open(first)
        let value = [UInt8](repeating: 0x5A, count: 64 << 10)
        let keys = try (0..<20).map { try Key("key-\($0)") }
        for key in keys { try backend.put(key, value) }
        let store = try TestDirectory(in: disk.directory.path)
        for file in first.files where !file.hasSuffix("-shm") {
            try FileManager.default.copyItem(
                atPath: file, toPath: "\(store.path)/\((file as NSString).lastPathComponent)")
        }
        try backend.close()
        let filler = "\(disk.directory.path)/filler"
        _ = output(of: "/bin/dd", ["if=/dev/zero", "of=\(filler)", "bs=1k"])
        #expect(output(of: "/usr/bin/truncate", ["-s", "-\(spareKilobytes)K", filler]) != nil)
        #expect(output(of: "/bin/sync", ["-f", filler]) != nil)
        if opens {
            let full = try subject.open(store)
            for key in keys { #expect(try full.value(key) == value) }
            try full.close()
        } else {
            let error = #expect(throws: StorageError.self) { _ = try subject.open(store) }
            #expect(error?.code == .full, "\(String(describing: error))")
        }
        try FileManager.default.removeItem(atPath: filler)
        let again = try subject.open(store)
        for key in keys { #expect(try again.value(key) == value) }
        try again.close()
    }
    #endif

    @Test(
        "an unwritable directory is rejected, and the error names it",
        .enabled(if: SmallDisk.isAvailable, "needs root and tmpfs"), arguments: TestedBackend.durable)
    func readOnly(subject: TestedBackend) throws {
        let disk = try #require(try SmallDisk(megabytes: 8))
        let store = try TestDirectory(in: disk.directory.path)
        let backend = try subject.open(store)
        try backend.put(Key("k"), [1])
        try backend.close()
        #expect(output(of: "/bin/mount", ["-o", "remount,ro", disk.directory.path]) != nil)
        let error = #expect(throws: StorageError.self) { _ = try subject.open(store) }
        #expect(error?.code == .readOnly, "\(String(describing: error))")
        #expect(error?.path.hasPrefix(store.path) == true)
        #expect(output(of: "/bin/mount", ["-o", "remount,rw", disk.directory.path]) != nil)
    }

    @Test("a bit flipped in a stored value is detected", arguments: TestedBackend.durable.filter(\.isolatesCorruption))
    func bitFlip(subject: TestedBackend) throws {
        let directory = try TestDirectory()
        let key = try Key("k")
        let value = Array("only here: 0b5e8a54-9b0d".utf8)
        var backend = try subject.open(directory)
        try backend.put(key, value)
        try backend.close()
        try flipBit(in: directory.path, key, value)
        backend = try subject.open(directory)
        #expect(code { _ = try backend.read(key.partition, key) } == .damaged)
        #expect(try backend.version(key.partition, key) != nil)
        try backend.close()
    }

    @Test("corrupt metadata is detected", arguments: TestedBackend.durable)
    func corruptMetadata(subject: TestedBackend) throws {
        let directory = try TestDirectory()
        let value = Array("only here: 1f0c55aa-7777".utf8)
        var backend = try subject.open(directory)
        try backend.apply([.metadata(.node, "identity", value)])
        try backend.close()
        try flipBit(in: directory.path, Key("unused"), value)
        backend = try subject.open(directory)
        #expect(code { _ = try backend.metadata(.node, "identity") } == .damaged)
        try backend.close()
    }

    // RocksDB chooses the modes of its files, but they are in a directory that only the owner can access.
    @Test(
        "every file that a backend creates is accessible only to its owner",
        arguments: TestedBackend.durable.filter { $0.factory.type != "plugin:rocksdb" })
    func modes(subject: TestedBackend) throws {
        let directory = try TestDirectory()
        let backend = try subject.open(directory)
        try backend.put(Key("k"), [1])
        #expect(!directory.files.isEmpty)
        for file in directory.files {
            #expect(
                try FileManager.default.attributesOfItem(atPath: file)[.posixPermissions] as? Int == 0o600, "\(file)")
        }
        try backend.close()
    }
}
