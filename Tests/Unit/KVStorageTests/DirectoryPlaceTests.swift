import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVStorage

/// Data directories that are reached through links.
@Suite struct DirectoryPlaceTests {
    private let files = FileManager.default

    private func makeDirectory(_ path: String) throws {
        try files.createDirectory(
            atPath: path, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
    }

    @Test("a data directory may be a symlink or be located under one", arguments: ["link", "link/worker1", "link/a/b"])
    func links(name: String) throws {
        let place = try TestDirectory(isCreated: false)
        let real = DataDirectory.canonicalPath(of: place.path)
        try makeDirectory("\(place.path)/disk")
        try files.createSymbolicLink(atPath: "\(place.path)/link", withDestinationPath: "disk")
        let path = "\(place.path)/\(name)"
        let first = try DataDirectory(path: path, backendType: "fake")
        #expect(first.path == real + "/disk" + name.dropFirst("link".count))
        #expect(first.isNew)
        first.release()
        #expect(try DataDirectory.storedBackendType(of: path) == "fake")
        let second = try DataDirectory(path: path, backendType: "fake")
        #expect(second.identity == first.identity && !second.isNew)
        second.release()
        let old = try DataDirectory.setAside(path)
        #expect(try DataDirectory.storedBackendType(of: old) == "fake")
    }

    @Test("a symlink to an unmounted disk does not create a new directory", arguments: ["link", "link/worker1"])
    func missingDisk(name: String) throws {
        let place = try TestDirectory(isCreated: false)
        try makeDirectory(place.path)
        try files.createSymbolicLink(atPath: "\(place.path)/link", withDestinationPath: "\(place.path)/disk")
        #expect { try DataDirectory(path: "\(place.path)/\(name)", backendType: "fake") } throws: {
            "\($0)".contains("mount") && ($0 as? StorageError)?.code == .invalid
        }
        #expect(!files.fileExists(atPath: "\(place.path)/disk"))
    }

    @Test func `a symlink inside a data directory is rejected`() throws {
        let place = try TestDirectory(isCreated: false)
        try DataDirectory(path: place.path, backendType: "fake").release()
        try files.moveItem(atPath: "\(place.path)/.kv/journal", toPath: "\(place.path)-journal")
        defer { try? files.removeItem(atPath: "\(place.path)-journal") }
        try files.createSymbolicLink(
            atPath: "\(place.path)/.kv/journal", withDestinationPath: "\(place.path)-journal")
        let directory = try DataDirectory(path: place.path, backendType: "fake")
        #expect(throws: StorageError.self) { try directory.journal.sync() }
    }

    @Test func `a path is absolute whether or not the directory exists`() throws {
        let here = DataDirectory.canonicalPath(of: ".")
        #expect(here.hasPrefix("/") && !here.hasSuffix("/"))
        #expect(DataDirectory.canonicalPath(of: "no/such/folder/") == "\(here)/no/such/folder")
        #expect(DataDirectory.canonicalPath(of: "/no-such-folder") == "/no-such-folder")
        #expect(DataDirectory.canonicalPath(of: "/") == "/")
    }
}
