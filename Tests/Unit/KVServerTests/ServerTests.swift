import Foundation
import KVBackends
import KVClient
import KVProtocols
import KVServer
import KVTestSupport
import Testing

/// A cluster inside an application, as the library's documentation shows it.
@Suite struct ServerTests {
    /// A backend that only this test knows.
    private static let factory: BackendFactory = {
        let memory = BackendRegistry.standard.first { $0.type == "memory" }
        return BackendFactory(type: "own", summary: "an engine of one's own") { context throws(StorageError) in
            guard let memory else { throw StorageError(.unsupported, "there is no memory engine") }
            return try memory.open(context)
        }
    }()

    private func withConfiguration(_ backend: String, _ body: (String, [Int]) async throws -> Void) async throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: "kv-embedded-\(UUID().uuidString)").path
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        defer { do { try FileManager.default.removeItem(atPath: directory) } catch { Issue.record(error) } }
        let ports = (0..<3).map { _ in Ports.free() }
        let text = """
            {
              "cluster": { "name": "embedded", "partitions": 4, "replication": { "replicas": 1 },
                "allow_volatile_storage": true },
              "controller": { "listen": "127.0.0.1:\(ports[0])",
                "backend": { "type": "file", "path": "\(directory)/controller" } },
              "nodes": [{ "name": "one", "listen": "127.0.0.1:\(ports[1])", "peer_listen": "127.0.0.1:\(ports[2])",
                "backend": { "type": "\(backend)", "path": "\(directory)/one" } }]
            }
            """
        try Data(text.utf8).write(to: URL(filePath: "\(directory)/cluster.json"))
        try await body("\(directory)/cluster.json", ports)
    }

    @Test func `a node serves requests with a custom backend`() async throws {
        try await withConfiguration("own") { path, ports in
            let server = try Server(configuration: path, engines: [Self.factory])
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await server.runController() }
                group.addTask { try await server.runNode("one") }
                let client = try StoreClient("127.0.0.1:\(ports[0])", timeout: .seconds(30))
                try await client.put("greeting", "hello".utf8)
                #expect(try await client.get("greeting")?.value == Array("hello".utf8))
                group.cancelAll()
            }
        }
    }

    @Test func `an unknown or duplicate backend type is rejected with an explanation`() async throws {
        try await withConfiguration("own") { path, _ in
            let unknown = #expect(throws: Server.Failure.self) { try Server(configuration: path) }
            #expect(unknown?.description.contains("own") == true)
            let twice = #expect(throws: Server.Failure.self) {
                try Server(configuration: path, engines: [Self.factory, Self.factory])
            }
            #expect(twice?.description == "two backends are registered with the type \"own\"")
        }
    }
}
