import ArgumentParser
import Foundation
import KVBackends
import KVConfiguration
import KVProtocols
import Testing

@testable import kv

@Suite struct BackendSettingsTests {
    private func text(_ backends: [String], host: String = "127.0.0.1") -> String {
        let nodes = backends.enumerated().map { index, backend in
            """
            {"name": "w\(index)", "listen": "\(host):\(8001 + index)", "peer_listen": "\(host):\(9001 + index)",
             "backend": {"path": "data/w\(index)", \(backend)}}
            """
        }
        return """
            {"cluster": {"name": "test", "allow_insecure_network": true},
             "controller": {"listen": "\(host):8000", "backend": {"type": "file", "path": "data/controller"}},
             "nodes": [\(nodes.joined(separator: ", "))]}
            """
    }

    private func check(_ text: String) throws(ConfigurationProblems) -> ConfigurationProblems? {
        try BackendCheck.load(
            text: text, source: "test", knownBackends: BackendRegistry.standard, isLocal: ThisMachine.hasAddress
        ).warnings
    }

    private static let missingPlugin = #""type": "plugin", "library": "/nonexistent/libkv.so""#

    @Test func `the check reports every backend that cannot start, and the other processes still load the file`() throws
    {
        let text = text([
            #""type": "sqlite", "options": {"readers": "many"}"#, #""type": "lmdb", "options": {"map_bytes": 1}"#,
            #""type": "memory""#, Self.missingPlugin, #""type": "sqlite", "options": {"readers": 64}"#,
        ])
        let problems = try #require(throws: ConfigurationProblems.self) { try check(text) }
        let paths = ["options.readers", "options.map_bytes", "type", "library"]
        #expect(problems.problems.map(\.path) == paths.enumerated().map { "$.nodes[\($0)].backend.\($1)" })
        #expect(problems.description.hasPrefix("test:4:"))
        #expect(problems.problems[0].message == "option readers must be an integer from 1 to 64")
        let loaded = try ClusterConfiguration.load(text: text, source: "test", knownBackends: BackendRegistry.standard)
        #expect(loaded.nodes.count == 5)
    }

    @Test func `a library that is missing here is a warning for another machine`() throws {
        let warnings = try check(text([Self.missingPlugin], host: "node.invalid"))
        #expect(warnings?.problems.map(\.path) == ["$.nodes[0].backend.library"])
        let invalid = text([#""type": "rocksdb", "options": {"compression": "zip"}"#], host: "node.invalid")
        let problems = #expect(throws: ConfigurationProblems.self) { try check(invalid) }
        #expect(problems?.problems.map(\.path) == ["$.nodes[0].backend.options.compression"])
    }

    @Test func `init chooses lmdb, outside the directories of the built-in cluster`() throws {
        let cluster = try ClusterConfiguration.load(
            text: MakeConfiguration.parse([]).configurationText, source: "test", knownBackends: BackendRegistry.standard
        )
        #expect(cluster.nodes.map(\.backend.type) == ["lmdb", "lmdb", "lmdb"])
        #expect(cluster.nodes[0].backend.path == FileManager.default.currentDirectoryPath + "/data/demo/worker1")
        #expect(cluster.controller?.backend.path == FileManager.default.currentDirectoryPath + "/data/demo/controller")
    }

    @Test(arguments: ["lmdb", "sqlite", "file", "memory"])
    func `init writes a file that passes the check`(backend: String) throws {
        #expect(try check(MakeConfiguration.parse(["--backend", backend]).configurationText) == nil)
    }

    @Test func `a joining node uses the most common backend if it can`() throws {
        let text = text(["lmdb", "file", "sqlite", "file", "sqlite"].map { #""type": "\#($0)""# })
        let cluster = try ClusterConfiguration.load(text: text, source: "test", knownBackends: BackendRegistry.standard)
        #expect(try JoinConfiguration(text: JoinConfiguration.template(of: cluster), source: "").backendType == "file")
        #expect(NodeJoin.defaultBackend(clusterBackend: "file", options: []) == "file")
        for other in ["plugin", "custom", nil] {
            #expect(NodeJoin.defaultBackend(clusterBackend: other, options: []) == "lmdb")
        }
        #expect(NodeJoin.defaultBackend(clusterBackend: "file", options: ["map_bytes"]) == "lmdb")
    }

    @Test func `the backend list shows the option declarations`() throws {
        let entries = try ListBackends.parse([]).entries().filter { $0.type == "sqlite" }
        let row = ListBackends.tables(entries).options.rows.first
        #expect(row == ["sqlite", "readers", "an integer from 1 to 64", "16", "the number of read connections"])
        let json = String(decoding: try ListBackends.json(entries), as: UTF8.self)
        #expect(json.hasPrefix(#"{"backends":[{"installed":true,"options":[{"default":16,"maximum":64,"minimum":1,"#))
    }

    @Test(arguments: [
        ["plugin"], ["lmdb", "--option", "map_bytes=1GiBs"], [], ["--plugin", ""], ["lmdb", "--plugin", "a.so"],
        ["--plugin", "a.so", "--option", "library=b.so"],
    ])
    func `verify rejects unusable options before it runs a case`(arguments: [String]) async throws {
        let command = try VerifyBackend.parse(arguments + ["--path", "/dev/null/unused"])
        await #expect(throws: ValidationError.self) { try await command.run() }
    }
}
