import Foundation
import KVHTTP
import Synchronization
import Testing

@Suite struct NodeHealthTests {
    private func get(_ path: String, _ http: RawHTTP) async throws -> [String: Any] {
        let body = try await http("GET", path).body
        return try #require(try JSONSerialization.jsonObject(with: Data(body.utf8)) as? [String: Any])
    }

    @Test(arguments: ["/health", "/readyz"]) func `reasons have codes`(_ path: String) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock { ($0.isReady, $0.reasons, $0.reasonCodes) = (false, ["A", "B"], ["a", "b"]) }
            let document = try await get(path, http)
            #expect(document["reasons"] as? [String] == ["A", "B"])
            #expect(document["reason_codes"] as? [String] == ["a", "b"])
        }
    }

    @Test func `health identifies the cluster and its controller`() async throws {
        try await withServer { (http: RawHTTP, _: ScriptedNode) async throws in
            let health = try await get("/health", http)
            #expect(health["controller"] as? String == "http://controller.test")
            #expect(health["cluster_id"] as? String == "18446744073709551615")
        }
    }

    @Test func `the 404 for each controller route names the controller`() async throws {
        try await withServer { (http: RawHTTP, _: ScriptedNode) async throws in
            let all = try #require(try await get("/openapi.json", http)["paths"] as? [String: [String: Any]])
            let paths = all.filter { _, item in
                item.values.contains { ($0 as? [String: Any])?["tags"] as? [String] == ["controller"] }
            }
            #expect(paths.count > 10)
            for path in Array(paths.keys) + ["/nodesx"] {
                let response = try await http("GET", path.replacing("{name}", with: "a"))
                #expect(response.status == 404 && response.body.contains("unknown_path"))
                #expect(response.body.contains("http://controller.test") == (path != "/nodesx"), "\(path)")
            }
        }
    }
}
