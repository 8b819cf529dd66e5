import Foundation
import KVProtocols
import KVStorage
import Synchronization
import Testing

@testable import KVSimulatedStorage

@Suite struct FileReplacementTests {
    private let old = [UInt8](repeating: 1, count: 3_000)
    private let new = [UInt8](repeating: 2, count: 9_000)

    private func diskWithOldFile() throws -> SimulatedDisk {
        let disk = SimulatedDisk()
        try FileReplacement.write(old, to: "/file", on: disk)
        return disk
    }

    private func content(_ path: String, on disk: any StorageDisk = SystemDisk()) throws -> [UInt8] {
        let file = try disk.open(path)
        var bytes = [UInt8](repeating: 0, count: file.length)
        _ = try bytes.withUnsafeMutableBytes { try file.read(at: 0, into: $0) }
        return bytes
    }

    private func inDirectory(_ body: (String) throws -> Void) throws {
        let path = FileManager.default.temporaryDirectory.appending(path: "kv-replace-\(UUID())").path
        try #require(mkdir(path, 0o700) == 0)
        defer { try? FileManager.default.removeItem(atPath: path) }
        try body(path)
    }

    private func status(_ path: String) throws -> stat {
        var status = stat()
        try #require(lstat(path, &status) == 0)
        return status
    }

    @Test func `a power cut leaves the old or the new content, and the new after the commit`() throws {
        let steps = Mutex<[DiskImage]>([])
        let disk = SimulatedDisk(try diskWithOldFile().state.withLock { $0.image }) { image in
            steps.withLock { $0.append(image) }
        }
        let replacement = try FileReplacement("/file", length: new.count, on: disk)
        try replacement.append(Array(new[..<5_000]))
        try replacement.append(Array(new[5_000...]))
        try replacement.commit()
        let images = steps.withLock { $0 }
        var randomness = Randomness(1)
        var seen: Set<[UInt8]> = []
        for (step, image) in images.enumerated() {
            for _ in 0..<40 {
                let restarted = SimulatedDisk(image.crashed(&randomness))
                let found = try content("/file", on: restarted)
                seen.insert(found)
                if step == images.count - 1 { #expect(found == new) }
                try FileReplacement.write([3], to: "/file", on: restarted)
                #expect(try content("/file", on: restarted) == [3])
                #expect(try restarted.entryNames(in: "/") == ["file"])
            }
        }
        #expect(seen == [old, new])
    }

    /// The calls are create, write, sync, rename and the sync of the directory.
    @Test(arguments: 1...5) func `a failed call is reported and leaves no temporary file`(call: Int) throws {
        let disk = try diskWithOldFile()
        disk.state.withLock { $0.failing = $0.calls + call..<$0.calls + call + 1 }
        #expect(throws: StorageError.self) { try FileReplacement.write(new, to: "/file", on: disk) }
        #expect(try content("/file", on: disk) == (call == 5 ? new : old))
        #expect(try disk.entryNames(in: "/") == ["file"])
    }

    @Test(arguments: [0, 3]) func `content of unknown length appears only at the commit`(parts: Int) throws {
        try inDirectory { directory in
            let replacement = try FileReplacement(sharedPath: "\(directory)/file")
            for _ in 0..<parts { try replacement.append(new) }
            #expect(try SystemDisk().entryNames(in: directory).map { $0.hasSuffix(".kv-partial") } == [true])
            try replacement.commit()
            #expect(try content("\(directory)/file") == (0..<parts).flatMap { _ in new })
        }
    }

    @Test(arguments: [false, true]) func `overlapping writers publish a whole file or fail`(replacing: Bool) throws {
        try inDirectory { directory in
            let path = "\(directory)/file"
            let first = try FileReplacement(sharedPath: path, replacing: replacing)
            try first.append(old)
            let second = try FileReplacement(sharedPath: path, replacing: replacing)
            try second.append(new)
            try first.commit()
            #expect(try content(path) == old)
            if replacing {
                try second.commit(new)
            } else {
                let error = #expect(throws: StorageError.self) { try second.commit(new) }
                #expect(error?.cause == "EEXIST")
            }
            #expect(try content(path) == (replacing ? new + new : old))
            #expect(try SystemDisk().entryNames(in: directory) == ["file"])
        }
    }

    @Test func `the leftovers of killed writers are deleted, those of other names after an hour`() throws {
        try inDirectory { directory in
            let (stale, recent) = (["monday.1.kv-partial", "monday.new"], ["file.2.kv-partial", "other.3.kv-partial"])
            for name in stale + recent { try FileReplacement.write(old, to: "\(directory)/\(name)") }
            for name in stale {
                try FileManager.default.setAttributes(
                    [.modificationDate: Date(timeIntervalSinceNow: -4_000)], ofItemAtPath: "\(directory)/\(name)")
            }
            try FileReplacement(sharedPath: "\(directory)/file").commit(new)
            #expect(
                try SystemDisk().entryNames(in: directory).sorted() == ["file", "monday.new", "other.3.kv-partial"])
        }
    }

    @Test func `a link to the directory is followed, and links under the file's names are not`() throws {
        try inDirectory { directory in
            try FileReplacement.write(old, to: "\(directory)/other")
            for (target, name) in [(".", "link"), ("other", "file"), ("other", "file.new")] {
                try #require(symlink(target, "\(directory)/\(name)") == 0)
            }
            try FileReplacement.write(new, to: "\(directory)/link/file")
            #expect(try content("\(directory)/file") == new)
            #expect(try content("\(directory)/other") == old)
            #expect(throws: StorageError.self) { try SystemDisk().syncDirectory("\(directory)/link") }
        }
    }

    @Test(arguments: [false, true]) func `owner and mode are kept only on request`(keeps: Bool) throws {
        try inDirectory { directory in
            let path = "\(directory)/file"
            let permissions: FileReplacement.Permissions = keeps ? .kept(newMode: 0o600) : .ownerOnly
            try FileReplacement(sharedPath: path, permissions).commit(old)
            #expect(try status(path).st_mode & 0o777 == 0o600)
            let owner = geteuid() == 0 ? 4_321 : geteuid()
            try #require(chmod(path, 0o640) == 0 && chown(path, owner, getegid()) == 0)
            try FileReplacement(sharedPath: path, permissions).commit(new)
            let mode: mode_t = keeps ? 0o640 : 0o600
            #expect(try status(path).st_mode & 0o777 == mode)
            #expect(try status(path).st_uid == (keeps ? owner : geteuid()))
        }
    }
}
