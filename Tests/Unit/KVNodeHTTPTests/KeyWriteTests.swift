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

    @Test func `keep_ttl keeps the expiry of the value that is actually replaced`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let later = Record(key: .of("a"), version: .two, value: [1], expiresAt: 9_000)
            node.script.withLock {
                $0.first = [
                    .value(.of("a", [1], expiresAt: 8_000)), .conditionFailed(current: .two), .value(later),
                    Self.written,
                ]
            }
            #expect(try await http.json("PUT", "/kv/a", Self.body).status == 200)
            #expect(
                node.operations == [
                    .get(.of("a")), .put(.of("a"), value: Self.new, expiresAt: 8_000, .version([.one])),
                    .get(.of("a")), .put(.of("a"), value: Self.new, expiresAt: 9_000, .version([.two])),
                ])
        }
    }

    @Test func `a new key has no expiry`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock { $0.first = [.absent, Self.written] }
            #expect(try await http.json("PUT", "/kv/a", Self.body).status == 200)
            #expect(node.operations.last == .put(.of("a"), value: Self.new, expiresAt: 0, .absent))
        }
    }

    @Test(arguments: [
        (["If-Match": "\"3.2.18\""], Outcome.value(.of("a", [1]))), (["If-Match": "*"], .absent),
        (["If-None-Match": "*"], .value(.of("a", [1]))),
    ])
    func `a condition that does not hold writes nothing`(_ headers: [String: String], _ found: Outcome) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock { $0.first = [found] }
            let headers = headers.merging(["Content-Type": "application/json"]) { first, _ in first }
            #expect(try await http("PUT", "/kv/a", headers, body: Self.body).status == 412)
            #expect(node.operations == [.get(.of("a"))])
        }
    }

    @Test func `an unknown outcome is reported and not retried`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock { $0.first = [.value(.of("a", [1])), .unknown(acked: 1, required: 2)] }
            #expect(try await http.json("PUT", "/kv/a", Self.body).status == 504)
            #expect(node.operations.count == 2)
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
