import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct SettingAsideTests {
    private func makeDirectory(_ path: String) throws -> UInt64 {
        let directory = try DataDirectory(path: path, backendType: "lmdb")
        defer { directory.release() }
        for name in ["data.mdb", ".backend-type"] {
            try Data(name.utf8).write(to: URL(fileURLWithPath: "\(path)/\(name)"))
        }
        try Data("segment".utf8).write(to: URL(fileURLWithPath: "\(path)/.kv/journal/segment-0000000000000001"))
        return directory.identity
    }

    private func text(_ path: String) throws -> String { try String(contentsOfFile: path, encoding: .utf8) }

    private func checkMoved(_ place: TestDirectory, identity: UInt64) throws {
        let old = place.path + "/.kv-old-lmdb"
        for name in ["data.mdb", ".backend-type"] { #expect(try text("\(old)/\(name)") == name) }
        #expect(try text("\(old)/.kv/journal/segment-0000000000000001") == "segment")
        let taken = try DataDirectory(path: old, backendType: "lmdb")
        #expect(taken.identity == identity, "what was set aside opens as it was")
        taken.release()
        let new = try DataDirectory(path: place.path, backendType: "sqlite")
        #expect(new.identity != identity)
        new.release()
        let left = try FileManager.default.contentsOfDirectory(atPath: place.path).sorted()
        #expect(left == [".kv", ".kv-old-lmdb"])
    }

    /// Readers and writers of a directory leave it unchanged while its content is being moved aside.
    private func checkUnfinished(_ path: String) throws {
        let files = FileManager.default
        let isUnfinished = try DataDirectory.isBeingSetAside(path)
        #expect(isUnfinished == files.fileExists(atPath: "\(path)/.kv/\(DataDirectory.setAsideMarkerName)"))
        guard isUnfinished else { return }
        let before = try files.subpathsOfDirectory(atPath: path).sorted()
        let world = try ConversionWorld()
        let place = world.place(path, "lmdb", world.newBackend)
        #expect {
            try place.records(ConversionWorld.partitions) { _ in }
        } throws: {
            ($0 as? StorageError)?.code == .foreign && "\($0)".contains(".kv-old-lmdb")
        }
        let into = world.place(world.new.path, "new", world.newBackend)
        for (from, to) in [(place, into), (world.place(world.old.path, "old", world.oldBackend), place)] {
            let conversion = StorageConversion(from: from, to: to, partitions: ConversionWorld.partitions)
            #expect(code { _ = try conversion.run(nodeMetadataNames: { _ in [] }, report: { _ in }) } == .foreign)
        }
        #expect(try files.subpathsOfDirectory(atPath: path).sorted() == before)
        #expect(opens(world.old.path, "old"))
    }

    @Test func `a directory's data is set aside, and another backend starts in its place`() throws {
        let place = try TestDirectory(isCreated: false)
        let identity = try makeDirectory(place.path)
        #expect(try DataDirectory.storedBackendType(of: place.path) == "lmdb")
        #expect(try DataDirectory.setAside(place.path) == place.path + "/.kv-old-lmdb")
        #expect(try DataDirectory.storedBackendType(of: place.path) == nil)
        try checkMoved(place, identity: identity)
        #expect(try DataDirectory.storedBackendType(of: place.path) == "sqlite")
    }

    @Test func `the lock is exclusive, and is rejected for a directory that is open or was converted`() throws {
        let place = try TestDirectory(isCreated: false)
        _ = try makeDirectory(place.path)
        let exclusiveLock = try DataDirectory.exclusiveLock(place.path)
        #expect(code { try DataDirectory.setAside(place.path) } == .inUse)
        #expect(code { _ = try DataDirectory.exclusiveLock(place.path) } == .inUse)
        exclusiveLock.release()
        let directory = try DataDirectory(path: place.path, backendType: "lmdb")
        #expect(code { _ = try DataDirectory.exclusiveLock(place.path) } == .inUse)
        directory.release()

        let world = try ConversionWorld()
        try world.convert()
        #expect(code { _ = try DataDirectory.exclusiveLock(world.old.path) } == .foreign)
        #expect(code { _ = try DataDirectory.exclusiveLock(world.old.path) } == .foreign, "the lock was given back")
    }

    @Test func `opening the directory completes a move that was interrupted at any step`() throws {
        var calls = 0
        var wasWhole = false
        while !wasWhole {
            let place = try TestDirectory(isCreated: false)
            let identity = try makeDirectory(place.path)
            let disk = FailingDisk(after: calls)
            do { _ = try DataDirectory.setAside(place.path, disk) } catch { #expect(disk.hasFailed) }
            wasWhole = !disk.hasFailed
            try checkUnfinished(place.path)
            // The intent note is the first thing to become durable. Before that, nothing has changed.
            if try FileManager.default.contentsOfDirectory(atPath: place.path).contains("data.mdb"),
                try !FileManager.default.contentsOfDirectory(atPath: place.path + "/.kv").contains(
                    DataDirectory.setAsideMarkerName)
            {
                let directory = try DataDirectory(path: place.path, backendType: "lmdb")
                #expect(directory.identity == identity, "after \(calls) calls")
                directory.release()
            } else {
                if try DataDirectory.storedBackendType(of: place.path) == "lmdb" {
                    try DataDirectory.setAside(place.path)
                }
                try checkMoved(place, identity: identity)
            }
            calls += 1
        }
        #expect(calls > 10)
    }

    @Test func `a second set-aside directory of the same backend type gets a numeric suffix`() throws {
        let place = try TestDirectory(isCreated: false)
        _ = try makeDirectory(place.path)
        try DataDirectory.setAside(place.path)
        _ = try makeDirectory(place.path)
        #expect(try DataDirectory.setAside(place.path) == place.path + "/.kv-old-lmdb-2")
    }

    @Test func `a directory that is in use stays as it is`() throws {
        let place = try TestDirectory(isCreated: false)
        let directory = try DataDirectory(path: place.path, backendType: "lmdb")
        #expect { try DataDirectory.setAside(place.path) } throws: { ($0 as? StorageError)?.code == .inUse }
        directory.release()
        #expect(try DataDirectory.storedBackendType(of: place.path + "/nothing") == nil)
        for nothing in ["/nothing", "/.kv/lock"] {
            #expect(try !DataDirectory.isBeingSetAside(place.path + nothing))
        }
    }
}
