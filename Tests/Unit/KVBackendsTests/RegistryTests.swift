import Foundation
import KVBackends
import KVProtocols
import KVTestSupport
import Testing

@Suite struct RegistryTests {
    @Test("a factory is found by its type")
    func found() throws {
        for subject in TestedBackend.builtIn {
            #expect(try BackendRegistry.factory(type: subject.factory.type).type == subject.factory.type)
        }
    }

    @Test("an unknown type is distinguished from one that was not compiled in")
    func unknown() throws {
        let unknown = #expect(throws: StorageError.self) { try BackendRegistry.factory(type: "rocks") }
        #expect(unknown?.code == .invalid)
        #expect(unknown?.message.contains("memory, file") == true)
        let small = BackendRegistry.standard.filter { $0.type != "lmdb" }
        let missing = #expect(throws: StorageError.self) { try BackendRegistry.factory(type: "lmdb", in: small) }
        #expect(missing?.code == .unsupported)
        #expect(missing?.message.contains("--traits LMDB") == true)
    }

    @Test("an unknown backend option is rejected")
    func options() throws {
        let directory = try TestDirectory()
        let context = BackendContext(path: directory.path, partitions: 8, options: ["cache": .integer(1)])
        for subject in TestedBackend.builtIn {
            #expect(code { _ = try BackendRegistry.open(type: subject.factory.type, context) } == .invalid)
        }
    }

    @Test("options outside their range are rejected", arguments: [("lmdb", "map_bytes"), ("sqlite", "readers")])
    func ranges(type: String, option: String) throws {
        guard let subject = TestedBackend.named(type) else { return }
        for value in [OptionValue.integer(0), .string("many"), .integer(.max)] {
            #expect(code { _ = try subject.open(try TestDirectory(), options: [option: value]) } == .invalid)
        }
    }

    @Test("another backend's directory is rejected, and a wiped one is accepted", arguments: TestedBackend.durable)
    func foreignDirectory(subject: TestedBackend) throws {
        let directory = try TestDirectory()
        let backend = try subject.open(directory)
        try backend.put(Key("k"), [1])
        try backend.close()
        for other in TestedBackend.durable where other.factory.type != subject.factory.type {
            #expect(code { _ = try other.open(directory) } == .foreign)
        }
        #expect(try FolderMarker.type(of: directory.path) == subject.factory.type)
        try subject.open(directory).destroy()
        let other = TestedBackend.durable.first { $0.factory.type != subject.factory.type }
        let taken = try #require(try other?.open(directory))
        try taken.close()
    }

    @Test("a directory created for a different number of partitions is rejected", arguments: TestedBackend.durable)
    func partitions(subject: TestedBackend) throws {
        let directory = try TestDirectory()
        let backend = try subject.open(directory)
        try backend.put(Key("k"), [1])
        try backend.close()
        #expect(code { _ = try subject.factory.open(BackendContext(path: directory.path, partitions: 16)) } == .foreign)
    }

    @Test("an invalid marker is rejected")
    func marker() throws {
        let directory = try TestDirectory()
        for text in ["", "format 3\ntype file\npartitions 8\n", "\u{0}\u{0}", "format 1\n"] {
            try Data(text.utf8).write(to: URL(fileURLWithPath: "\(directory.path)/.backend-type"))
            #expect(code { _ = try FolderMarker.type(of: directory.path) } == .foreign)
        }
    }
}
