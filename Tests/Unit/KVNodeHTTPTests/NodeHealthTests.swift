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

    @Test func `health and metrics describe the backend`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            #expect(try await get("/health", http)["backend_name"] as? String == "memory")
            node.script.withLock { $0.backendName = "a\"\nb" }
            let health = try await get("/health", http)
            #expect(health["backend"] as? String == "memory" && health["backend_name"] as? String == "a\"\nb")
            let lines = try await http("GET", "/metrics").body.split(separator: "\n")
            #expect(lines.first { $0.hasPrefix("kv_node_info") }?.hasSuffix(#",backend_name="a\"\nb"} 1"#) == true)
            #expect(
                lines.filter { $0.hasPrefix("kv_storage_") } == [
                    "kv_storage_reusable_bytes 1000", "kv_storage_live_bytes 3096",
                    #"kv_storage_read_duration_seconds_bucket{le="5e-07"} 0"#,
                    #"kv_storage_read_duration_seconds_bucket{le="0.002"} 2"#,
                    #"kv_storage_read_duration_seconds_bucket{le="+Inf"} 3"#,
                    "kv_storage_read_duration_seconds_sum 0.5", "kv_storage_read_duration_seconds_count 3",
                ])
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
