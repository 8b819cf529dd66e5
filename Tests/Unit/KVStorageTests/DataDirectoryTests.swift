import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVStorage

@Suite struct DataDirectoryTests {
    @Test func `a new directory is accessible only to its owner`() throws {
        let place = try TestDirectory(isCreated: false)
        let directory = try DataDirectory(path: place.path + "/a/b", backendType: "fake")
        let mode = try FileManager.default.attributesOfItem(atPath: place.path + "/a/b")[.posixPermissions] as? Int
        #expect(mode == 0o700)
        #expect(directory.identity != 0)
    }

    @Test func `a directory that other users can access is rejected, and the error gives the fix`() throws {
        let place = try TestDirectory(isCreated: false)
        try FileManager.default.createDirectory(
            atPath: place.path, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o755])
        #expect { try DataDirectory(path: place.path, backendType: "fake") } throws: {
            "\($0)".contains("chmod 700") && ($0 as? StorageError)?.code == .invalid
        }
    }

    @Test(arguments: [(0o2770, true), (0o770, false), (0o2750, false), (0o2775, false), (0o2777, false)])
    func `only the group access that fsGroup adds is accepted`(mode: Int, isAccepted: Bool) throws {
        let place = try TestDirectory(isCreated: false)
        try FileManager.default.createDirectory(atPath: place.path, withIntermediateDirectories: true)
        try #require(chmod(place.path, mode_t(mode)) == 0)
        #expect(((try? DataDirectory(path: place.path, backendType: "fake")) != nil) == isAccepted)
    }

    @Test func `a second open fails and names the process that holds the directory`() throws {
        let place = try TestDirectory(isCreated: false)
        let directory = try DataDirectory(path: place.path, backendType: "fake")
        #expect { try DataDirectory(path: place.path, backendType: "fake") } throws: {
            "\($0)".contains("\(getpid())") && ($0 as? StorageError)?.code == .inUse
        }
        directory.release()
        let again = try DataDirectory(path: place.path, backendType: "fake")
        #expect(again.identity == directory.identity)
    }

    @Test func `duplicated descriptors, as in a child process being spawned, do not retain the lock`() throws {
        let place = try TestDirectory(isCreated: false)
        let directory = try DataDirectory(path: place.path, backendType: "fake")
        let copies = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").filter { name in
            (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/fd/\(name)"))
                == "\(place.path)/.kv/lock"
        }.compactMap { Int32($0) }.map { dup($0) }
        defer { for copy in copies { close(copy) } }
        #expect(copies.count == 1)
        directory.release()
        #expect(opens(place.path, "fake"))
    }

    @Test func `another backend's directory is rejected`() throws {
        let place = try TestDirectory(isCreated: false)
        try DataDirectory(path: place.path, backendType: "lmdb").release()
        #expect { try DataDirectory(path: place.path, backendType: "sqlite") } throws: {
            "\($0)".contains("lmdb") && ($0 as? StorageError)?.code == .foreign
        }
    }

    @Test func `a directory that contains unrelated files is rejected`() throws {
        let place = try TestDirectory(isCreated: false)
        try FileManager.default.createDirectory(
            atPath: place.path, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        try Data("hello".utf8).write(to: URL(fileURLWithPath: place.path + "/letter.txt"))
        #expect { try DataDirectory(path: place.path, backendType: "fake") } throws: {
            "\($0)".contains("letter.txt") && ($0 as? StorageError)?.code == .foreign
        }
    }
}
