import ArgumentParser
import Foundation
import KVBackends
import KVConfiguration
import Testing

@testable import kv

@Suite struct MakeConfigurationTests {
    @Test(
        arguments: [
            ([], 3, nil), (["--nodes", "1", "--backend", "lmdb"], 1, nil), (["--manual-bootstrap"], 3, nil),
            (["--manual-bootstrap", "--hosts", "10.0.0.1"], 1, "/etc/kv/security"),
            (["--hosts", "10.0.0.1", "10.0.0.2", "--name", "prod"], 2, "/etc/kv/security"),
            (["--hosts", "10.0.0.1", "--security-dir", "/srv/tls"], 1, "/srv/tls"),
        ] as [([String], Int, String?)])
    func `the generated configuration is valid`(_ arguments: [String], _ nodes: Int, _ security: String?) throws {
        let command = try #require(try KV.parseAsRoot(["init"] + arguments) as? MakeConfiguration)
        let configuration = try ClusterConfiguration.load(
            text: command.configurationText, source: "test", overrides: Overrides(),
            knownBackends: BackendRegistry.standard)
        #expect(configuration.nodes.count == nodes)
        #expect(configuration.securityDirectory == security)
        #expect(configuration.nodes.allSatisfy { $0.backend.path.hasPrefix("/") })
        let isManual = arguments.contains("--hosts") || arguments.contains("--manual-bootstrap")
        #expect(command.configurationText.contains(#""allow_bootstrap": false"#) == isManual)
        #expect(command.nextSteps(configuration).contains("kv bootstrap --url") == isManual)
        let addresses = configuration.nodes.flatMap { ["\($0.listen)", "\($0.peerListen)"] }
        #expect(Set(addresses + configuration.controlAddresses.map(\.description)).count == 2 * nodes + 1)
    }

    @Test(arguments: [("--nodes 8", 64), ("--nodes 9", 256), ("--nodes 33", 512), ("--partitions 1", 1)])
    func `the number of partitions suits the nodes, unless it is given`(arguments: String, partitions: Int) throws {
        let command = try MakeConfiguration.parse(arguments.split(separator: " ").map(String.init))
        let configuration = try ClusterConfiguration.load(
            text: command.configurationText, source: "test", knownBackends: BackendRegistry.standard)
        #expect(configuration.partitions == partitions)
        #expect(throws: (any Error).self) { try MakeConfiguration.parse(["--partitions", "3"]) }
    }

    @Test(arguments: [["--nodes", "50"], ["--hosts", "10.0.0.1", "10.0.0.2"]])
    func `an embedded controller gets a port on every node`(_ arguments: [String]) throws {
        let command = try MakeConfiguration.parse(["--embedded-controller"] + arguments)
        let configuration = try ClusterConfiguration.load(
            text: command.configurationText, source: "test", knownBackends: BackendRegistry.standard)
        #expect(configuration.controller == nil)
        #expect(configuration.controlAddresses.first?.port == 8000)
    }

    @Test func `several nodes per host get their own ports and an isolated zone`() throws {
        let command = try MakeConfiguration.parse(
            ["--embedded-controller", "--nodes-per-host", "2", "--hosts", "10.0.0.1", "10.0.0.2", "10.0.0.3"])
        let configuration = try ClusterConfiguration.load(
            text: command.configurationText, source: "test", knownBackends: BackendRegistry.standard)
        #expect(configuration.isolateZones && configuration.nodes.allSatisfy { $0.httpThreads == 0 })
        #expect(configuration.nodes.map(\.zone) == ["host1", "host1", "host2", "host2", "host3", "host3"])
        #expect(configuration.nodes[3].listen.description == "10.0.0.2:8002")
        #expect(command.nextSteps(configuration).contains("KV_URL=https://10.0.0.1:8000,https://10.0.0.1:8100,"))
        let reloaded = try ClusterConfiguration.load(
            text: configuration.json, source: "test", knownBackends: BackendRegistry.standard)
        #expect(reloaded == configuration)
        #expect(throws: ConfigurationProblems.self) {
            try ClusterConfiguration.load(
                text: command.configurationText.replacing(#""zone": "host2","#, with: ""), source: "test",
                knownBackends: BackendRegistry.standard)
        }
    }

    @Test(arguments: [
        ["2"], ["0", "--hosts", "a"], ["26", "--hosts", "a", "b"], ["\(Int.max)", "--hosts", "a", "b"],
    ])
    func `a wrong number of nodes per host is rejected`(_ arguments: [String]) {
        #expect(throws: (any Error).self) { try MakeConfiguration.parse(["--nodes-per-host"] + arguments) }
    }

    @Test func `an existing file is not overwritten`() async throws {
        let path = NSTemporaryDirectory() + "kv-init-\(UUID()).json"
        try "mine".write(toFile: path, atomically: true, encoding: .utf8)
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: path) } }
        let command = try #require(try KV.parseAsRoot(["init", path]) as? MakeConfiguration)
        await #expect(throws: CommandFailure.self) { try await command.run() }
        #expect(try String(contentsOfFile: path, encoding: .utf8) == "mine")
    }
}
