import KVHTTP
import KVNode
import KVProtocols
import KVReplication
import Synchronization
import Testing

/// Writes that keep the previous value's expiry, and writes that are traced.
@Suite struct KeyWriteTests {
    private static let body = #"{"value":"new","keep_ttl":true}"#
    private static let new = Array("new".utf8)
    private static let written = Outcome.written(.two, acks: 2, required: 2, value: nil)

    @Test(arguments: [
        ([:], Condition.none), (["If-Match": "\"\(Version.two)\""], .version([.two])), (["If-Match": "*"], .present),
        (["If-None-Match": "*"], .absent),
    ])
    func `keep_ttl is one put that asks the leader to keep the expiry`(
        _ headers: [String: String], _ condition: Condition
    ) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(Self.written)
            let json = headers.merging(["Content-Type": "application/json"]) { first, _ in first }
            let raw = headers.merging(["Content-Type": "application/octet-stream"]) { first, _ in first }
            let status = condition == .absent ? 201 : 200
            #expect(try await http("PUT", "/kv/a", json, body: Self.body).status == status)
            #expect(try await http("PUT", "/kv/a?keep_ttl=true", raw, body: "new").status == status)
            let put = KVReplication.Operation.put(.of("a"), value: Self.new, expiresAt: .max, condition)
            #expect(node.operations == [put, put])
        }
    }

    @Test func `an unknown outcome is reported and not retried`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.unknown(acked: 1, required: 2))
            #expect(try await http.json("PUT", "/kv/a", Self.body).status == 504)
            #expect(node.operations.count == 1)
        }
    }

    @Test func `ttl and keep_ttl are mutually exclusive`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let both = try await http.json("PUT", "/kv/a", #"{"value":"v","keep_ttl":true,"ttl":5}"#)
            #expect(both.status == 400 && both.body.contains("mutually exclusive"))
            #expect(try await http.json("PUT", "/kv/a", #"{"value":"v","keep_ttl":1}"#).status == 400)
            for parameter in ["keep_ttl=true", "expires_at=100000000000"] {
                let json = try await http.json("PUT", "/kv/a?\(parameter)", #"{"value":"v"}"#)
                #expect(json.status == 400 && json.body.contains("Content-Type: application/octet-stream"))
            }
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `a traced write reports the receiving node and the leader`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(Self.written)
            let response = try await http.json("PUT", "/kv/a?trace=true", #"{"value":"v"}"#)
            #expect(response.body.contains(#","path":{"asked":"worker1","leader":"worker2"}}"#), "\(response.body)")
            #expect(!(try await http.json("PUT", "/kv/a?trace=false", #"{"value":"v"}"#)).body.contains("path"))
        }
    }
}
