import KVHTTP
import KVProtocols
import KVReplication
import Synchronization
import Testing

@Suite struct UnsupportedInputTests {
    @Test func `input that would be ignored is rejected before anything runs`() async throws {
        let put = #"[{"op":"put","key":"a","value":"v"}]"#
        let cases: [(String, String, String, [String: String], String)] = [
            ("POST", "/txn", #"{"then":\#(put)}"#, ["If-Match": "*"], "bad_condition"),
            ("POST", "/batch", #"{"operations":\#(put)}"#, ["If-None-Match": "*"], "bad_condition"),
            ("PUT", "/kv/a", #"{"value":"v"}"#, ["If-Unmodified-Since": "x"], "bad_condition"),
            ("PUT", "/kv/a", #"{"value":"v"}"#, ["KV-Expires-At": "1"], "unsupported_header"),
            ("DELETE", "/kv/a", "", ["Range": "bytes=0-1"], "unsupported_header"),
            ("DELETE", "/kv/a", #"{"version":"1.1.1"}"#, [:], "unexpected_body"),
            ("DELETE", "/kv/a", String(repeating: "x", count: 999), [:], "unexpected_body"),
            ("POST", "/txn", #"{"then":[{"op":"get","key":"a","ttl":1}]}"#, [:], "malformed_json"),
            ("POST", "/txn", #"{"then":[{"op":"get","key":"a","encoding":"base64"}]}"#, [:], "malformed_json"),
            ("GET", "/keys?preview=5&values=false", "", [:], "bad_parameter"),
        ]
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            for (method, target, body, headers, code) in cases {
                let response = try await http.json(method, target, body, headers)
                #expect(response.status == 400 && response.body.contains(code), "\(target) \(response.body)")
            }
            #expect(node.operations.isEmpty)
            #expect(try await http.json("DELETE", "/kv/a", "{}").status == 204)
            #expect(try await http("GET", "/keys", ["If-Modified-Since": "x", "Range": "bytes=0-1"]).status == 200)
        }
    }

}
