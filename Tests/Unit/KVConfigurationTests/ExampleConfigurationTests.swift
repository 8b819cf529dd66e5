import Foundation
import KVTestSupport
import KVProtocols
import Testing

@testable import KVConfiguration

/// Checks that the files in `configs` match their descriptions.
@Suite struct ExampleConfigurationTests {
    private static let directory = Repository.root.appending(path: "configs")

    private func text(_ name: String) throws -> String {
        try String(contentsOf: Self.directory.appending(path: name), encoding: .utf8)
    }

    private func load(_ name: String) throws -> ClusterConfiguration {
        try ClusterConfiguration.load(
            path: Self.directory.appending(path: name).path, knownBackends: Fixture.backends)
    }

    @Test func `every file in configs is valid`() throws {
        let names = try FileManager.default.contentsOfDirectory(atPath: Self.directory.path)
        let examples = names.filter { $0.hasSuffix(".json") && $0 != "cluster.schema.json" }
        #expect(examples.count >= 5)
        for name in examples { _ = try load(name) }
    }

    @Test(arguments: [
        ("file.json", ["file", "file", "file", "file"]), ("sqlite.json", ["sqlite", "sqlite", "sqlite", "sqlite"]),
        ("lmdb.json", ["lmdb", "lmdb", "lmdb", "lmdb"]), ("mixed.json", ["file", "sqlite", "lmdb", "lmdb"]),
        ("secure.json", ["lmdb", "lmdb", "lmdb", "lmdb"]), ("memory.json", ["memory", "memory", "memory", "memory"]),
        ("plugin.json", ["plugin", "plugin", "plugin", "plugin"]), ("redis.json", ["lmdb", "lmdb", "lmdb", "lmdb"]),
    ])
    func `examples for one machine use the usual ports`(name: String, backends: [String]) throws {
        let cluster = try load(name)
        #expect(cluster.nodes.map(\.backend.type) == backends)
        #expect(cluster.policy == .standard)
        #expect(cluster.controller?.listen.description == "127.0.0.1:8000")
        #expect(cluster.nodes.map(\.name) == (1...4).map { "worker\($0)" })
        #expect(cluster.nodes.map(\.listen.description) == (1...4).map { "127.0.0.1:800\($0)" })
        #expect(cluster.nodes.map(\.peerListen.description) == (1...4).map { "127.0.0.1:900\($0)" })
        // Each example has its own data directory, so that all of them can be started from one checkout.
        let data = name == "lmdb.json" ? "data" : "data/\(name.dropLast(".json".count))"
        #expect(cluster.controller?.backend.path == "\(data)/controller")
        #expect(cluster.nodes.map(\.backend.path) == (1...4).map { "\(data)/worker\($0)" })
        #expect(!cluster.allowInsecureNetwork)
    }

    @Test(arguments: [("docker.json", nil), ("docker-secure.json", "/security")])
    func `containers reach each other by the names of their services`(_ name: String, security: String?) throws {
        let cluster = try load(name)
        #expect(cluster.securityDirectory == security)
        #expect(cluster.controller?.advertise.description == "controller:8000")
        #expect(cluster.nodes.map(\.advertise.description) == (1...4).map { "worker\($0):800\($0)" })
        #expect(cluster.nodes.map(\.peerAdvertise.description) == (1...4).map { "worker\($0):900\($0)" })
        #expect(cluster.nodes.allSatisfy { $0.backend.type == "file" && $0.backend.path == "/data" })
    }

    @Test(arguments: ["docker.json", "docker-secure.json", "docker-ha.json"])
    func `containers start with one command`(_ name: String) throws {
        #expect(try load(name).allowBootstrap)
    }

    @Test func `the built-in configuration is the lmdb example`() throws {
        #expect(try text("lmdb.json") == ClusterConfiguration.standardText)
    }

    @Test func `the built-in schema is the one in configs`() throws {
        #expect(try text("cluster.schema.json") == ClusterConfiguration.schemaText)
    }

    @Test func `a file that can't be read is a problem with its path`() {
        #expect {
            try ClusterConfiguration.load(path: "/nonexistent/kv.json", knownBackends: [])
        } throws: { error in
            "\(error)".hasPrefix("/nonexistent/kv.json: cannot read the file: ")
        }
    }
}
