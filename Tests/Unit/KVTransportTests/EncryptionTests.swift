import Foundation
import KVProtocols
import KVSecurity
import NIOCore
import Testing

@testable import KVTransport
@testable import KVPeers

/// Links between nodes that have certificates.
@Suite struct EncryptionTests {
    private static func certificates(_ names: [String]) async throws -> [String: ClusterCertificates] {
        let directory = SecurityDirectory(path: NSTemporaryDirectory() + "kv-peers-\(UUID())")
        try directory.create()
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: directory.path) } }
        try await directory.makeAuthority(cluster: "test")
        var certificates: [String: ClusterCertificates] = [:]
        for name in names {
            _ = try await directory.makeCertificate(.init(name: name, hosts: ["127.0.0.1"]))
            certificates[name] = try ClusterCertificates(directory: directory.path, name: name)
        }
        return certificates
    }

    @Test func `messages pass between nodes of one cluster`() async throws {
        let certificates = try await Self.certificates(["node1", "node2"])
        try await withGroup { group in
            let first = TestNode(1, certificates: certificates["node1"], group: group)
            let second = TestNode(2, certificates: certificates["node2"], group: group)
            _ = try await connect(first, second)
            first.send(1...10_000, to: 2)
            #expect(rounds(await second.log.messages(10_000)) == Array(1...10_000))
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    @Test func `a link closes when the map excludes its certificate`() async throws {
        let certificates = try await Self.certificates(["node1", "node2"])
        try await withGroup { group in
            let first = TestNode(1, certificates: certificates["node1"], group: group)
            let second = TestNode(2, certificates: certificates["node2"], group: group)
            let ports = (try await first.network.start(), try await second.network.start())
            var address = second.address(port: ports.1)
            first.network.update(peers: [address])
            second.network.update(peers: [first.address(port: ports.0)])
            await first.log.connections(to: 2)
            address.certifiedSince = .max
            first.network.update(peers: [address])
            await first.log.rejected("an earlier node of that name")
            #expect(first.network.connected.isEmpty)
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    /// Each impostor claims to be node 2, in a cluster that has a node 2.
    @Test(arguments: ["no certificate", "of another node", "of another authority"])
    func `a peer without a valid certificate for its name is rejected`(impostor: String) async throws {
        let certificates = try await Self.certificates(["node1", "node3"])
        let strangers = try await Self.certificates(["node2"])
        try await withGroup { group in
            let node = TestNode(1, certificates: certificates["node1"], group: group)
            let port = try await node.network.start()
            node.network.update(peers: [TestNode.unreachable(2)])
            switch impostor {
            case "no certificate":
                let connection = try await BareConnection.open(port: port, group: group)
                // At most a TLS alert, and then the connection closes.
                #expect(try await connection.exchange([hello(from: 2, to: 1)]).count < 16)
            case "of another node":
                let other = TestNode(2, certificates: certificates["node3"], group: group)
                _ = try await other.network.start()
                other.network.update(peers: [node.address(port: port)])
                await node.log.rejected("presented a certificate that was not issued to node2")
                await other.network.shutdown()
            default:
                let other = TestNode(2, certificates: strangers["node2"], group: group)
                _ = try await other.network.start()
                other.network.update(peers: [node.address(port: port)])
                // Long enough for several attempts. A valid one takes milliseconds.
                try await Task.sleep(for: .milliseconds(500))
                #expect(other.log.events.isEmpty)
                await other.network.shutdown()
            }
            #expect(node.network.connected.isEmpty)
            #expect(!node.log.events.contains { if case .connected = $0 { true } else { false } })
            await node.network.shutdown()
        }
    }
}
