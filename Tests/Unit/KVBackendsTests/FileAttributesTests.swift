import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVFileBackend

/// Copies that omitted the extended attributes, which hold the versions.
@Suite struct FileAttributesTests {
    private func open(_ path: String) throws(StorageError) -> FileBackend {
        try FileBackend(BackendContext(path: path, partitions: 8))
    }

    private func fill(_ directory: TestDirectory, _ keys: [String]) throws {
        let backend = try open(directory.path)
        for name in keys { try backend.put(Key(name), Array(name.utf8)) }
        try backend.close()
    }

    private func copy(_ directory: TestDirectory, _ option: String) throws -> String {
        let copy = directory.path + ".copy"
        _ = try #require(output(of: "/bin/cp", [option, directory.path, copy]))
        return copy
    }

    @Test(
        "a directory copied without attributes is rejected with the correct copy commands",
        arguments: [["one"], (0..<200).map { "key-\($0)" }, [String(repeating: "long", count: 100)]])
    func plainCopy(keys: [String]) throws {
        let directory = try TestDirectory()
        try fill(directory, keys)
        let copy = try copy(directory, "-r")
        defer { try? FileManager.default.removeItem(atPath: copy) }
        #expect { _ = try open(copy) } throws: {
            "\($0)".contains("cp -a") && "\($0)".contains("rsync -aX") && ($0 as? StorageError)?.code == .damaged
        }
        // The rejection changed nothing, so a correct copy over the directory is complete.
        _ = try #require(output(of: "/bin/cp", ["-a", directory.path + "/.", copy]))
        let backend = try open(copy)
        for name in keys { #expect(try backend.value(Key(name)) == Array(name.utf8)) }
        try backend.close()
    }

    @Test func `a copy without attributes is rejected even if its only key is a tombstone`() throws {
        let directory = try TestDirectory()
        let backend = try open(directory.path)
        try backend.put(Key("gone"), nil)
        try backend.close()
        let copy = try copy(directory, "-r")
        defer { try? FileManager.default.removeItem(atPath: copy) }
        #expect(code { _ = try open(copy) } == .damaged)
    }

    @Test func `an edited file corrupts only its own record`() throws {
        let directory = try TestDirectory()
        try fill(directory, ["edited"])
        // Editors replace a file like this: a new file takes the name.
        let file = URL(fileURLWithPath: "\(directory.path)/edited")
        try Data("by hand".utf8).write(to: file, options: .atomic)
        let backend = try open(directory.path)
        let (edited, other) = try (Key("edited"), Key("other"))
        #expect(code { _ = try backend.read(edited.partition, edited) } == .damaged)
        try backend.put(other, [1])
        #expect(try backend.value(other) == [1])
        try backend.close()
    }

    @Test func `a copy of a directory without keys opens`() throws {
        let directory = try TestDirectory()
        let backend = try open(directory.path)
        try backend.apply([.metadata(.node, "name", [1])])
        try backend.close()
        let copy = try copy(directory, "-r")
        defer { try? FileManager.default.removeItem(atPath: copy) }
        let again = try open(copy)
        #expect(try again.metadata(.node, "name") == [1])
        try again.close()
    }
}
