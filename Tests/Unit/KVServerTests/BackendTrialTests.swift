import Foundation
import KVBackends
import KVProtocols
import Testing

@testable import KVServer

/// A new backend is tried alongside the previous backend's data.
@Suite struct BackendTrialTests {
    /// A data directory in which an earlier trial was interrupted.
    private func withDirectory(_ body: (_ path: String, _ trial: String) throws -> Void) throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: "kv-trial-\(UUID().uuidString)").path
        let trial = "\(directory)/.kv/trial"
        try FileManager.default.createDirectory(atPath: trial, withIntermediateDirectories: true)
        try Data("left".utf8).write(to: URL(filePath: "\(trial)/left"))
        defer {
            do { try FileManager.default.removeItem(atPath: directory) } catch { Issue.record(error) }
        }
        try body(directory, trial)
        #expect(try FileManager.default.contentsOfDirectory(atPath: "\(directory)/.kv") == [])
    }

    private func open(_ path: String) throws(StorageError) -> any StorageBackend {
        try BackendRegistry.open(type: "file", BackendContext(path: path, partitions: 4))
    }

    @Test func `a backend that opens is checked and leaves nothing behind`() throws {
        try withDirectory { directory, trial in
            var checked = false
            try BackendTrial.run(in: directory) { path throws(StorageError) in
                #expect(path == trial)
                #expect(!FileManager.default.fileExists(atPath: "\(trial)/left"))
                return try open(path)
            } check: { backend throws(StorageError) in
                checked = backend.capabilities.durable
            }
            #expect(checked)
        }
    }

    @Test func `a backend that does not open leaves nothing behind`() throws {
        try withDirectory { directory, _ in
            let error = #expect(throws: StorageError.self) {
                try BackendTrial.run(in: directory) { _ throws(StorageError) in
                    throw StorageError(.invalid, "the option 'map_bytes' is too small")
                } check: { _ throws(StorageError) in
                    Issue.record("there is nothing to check")
                }
            }
            #expect(error?.message.contains("map_bytes") == true)
        }
    }

    @Test func `a rejected backend is closed and leaves nothing behind`() throws {
        try withDirectory { directory, _ in
            let error = #expect(throws: StorageError.self) {
                try BackendTrial.run(in: directory, open: open) { _ throws(StorageError) in
                    throw StorageError(.unsupported, "no")
                }
            }
            #expect(error?.code == .unsupported)
        }
    }

    @Test func `a directory that cannot be created is reported as a storage IO error`() {
        let error = #expect(throws: StorageError.self) {
            try BackendTrial.run(in: "/nonexistent/folder", open: open) { _ throws(StorageError) in }
        }
        #expect(error?.code == .io)
        #expect(error?.path == "/nonexistent/folder/.kv/trial")
    }
}
