import Foundation
import HummingbirdCore
import KVHTTP
import KVSecurity
import Synchronization
import Testing
import HTTPTypes

@Suite struct AccessTests {
    private static func withGuardedCluster(
        _ body: (Cluster, FakeNode, [String: (String, String)]) async throws -> Void
    ) async throws {
        let directory = SecurityDirectory(path: NSTemporaryDirectory() + "kv-controller-access-\(UUID())")
        try directory.create()
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: directory.path) } }
        var file = TokenFile()
        var fields: [String: (String, String)] = [:]
        for rights in Grant.Rights.allCases {
            let token = AccessToken(name: rights.rawValue)
            fields[rights.rawValue] = ("Authorization", "Bearer \(token.text)")
            file.set(.init(token, name: rights.rawValue, rights: rights, prefix: nil))
        }
        try file.write(to: directory.tokens)
        let security = ServerSecurity(access: try AccessControl(path: directory.tokens))
        let node = FakeNode("worker1") { _ in Response(status: .ok) }
        try await withCluster(nodes: [node], security: security) { cluster in try await body(cluster, node, fields) }
    }

    @Test func `every path except the probes requires a token, and cluster changes an admin token`() async throws {
        try await Self.withGuardedCluster {
            (cluster: Cluster, _: FakeNode, fields: [String: (String, String)]) async throws in
            let text = try await cluster.request(.get, "/openapi.json", [fields["admin", default: ("", "")]]).body
            let document = try #require(try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
            let paths = try #require(document["paths"] as? [String: [String: Any]])
            #expect(paths.count > 15)
            for (template, item) in paths {
                let path = template.replacing("{key}", with: "a").replacing("{name}", with: "worker1")
                for method in [HTTPMethodName.get, .put, .delete, .post] where item[method.rawValue.lowercased()] != nil
                {
                    let isProbe = ["/livez", "/readyz", "/readyz/rollout"].contains(path)
                    let rejected = try await cluster.request(method, path).status
                    #expect((rejected == 401) != isProbe, "\(method) \(path) \(rejected)")
                    let readers = [
                        "/batch", "/txn", "/redis/describe", "/backup/report", "/backup/cut", "/backup/scans",
                    ]
                    guard method != .get || path == "/recover", !readers.contains(path) else { continue }
                    #expect(try await cluster.request(method, path, [fields["read", default: ("", "")]]).status == 403)
                    let isKey = ["/kv/", "/keys", "/ttl/", "/session", "/restore/floor"].contains(where: path.hasPrefix)
                    let written = try await cluster.request(method, path, [fields["write", default: ("", "")]]).status
                    #expect((written == 403) != isKey, "\(method) \(path) \(written)")
                }
            }
        }
    }

    /// The suite `credentials` checks which certificates can.
    @Test func `tokens are forwarded to the node, and no token can send heartbeats`() async throws {
        try await Self.withGuardedCluster {
            (cluster: Cluster, node: FakeNode, fields: [String: (String, String)]) async throws in
            let field = fields["write", default: ("", "")]
            #expect(try await cluster.request(.get, "/kv/a", [field]).status == 200)
            #expect(node.seen.withLock { $0.last?.headers[.authorization] } == field.1)
            for token in fields.values {
                #expect(try await cluster.request(.post, "/internal/heartbeat", [token], body: "{}").status == 403)
            }
            #expect(try await cluster.request(.post, "/internal/heartbeat", body: "{}").status == 401)
        }
    }
}
