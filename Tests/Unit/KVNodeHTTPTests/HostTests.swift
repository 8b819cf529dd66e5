import KVProtocols
import KVReplication
import Testing

@testable import KVHTTP

/// A page on another site can point one of its host names at this machine (DNS rebinding).
@Suite struct HostTests {
    @Test(arguments: ["evil.example", "evil.example:8001", "localhost.evil.example", "127.0.0.1.evil.example", "a.b."])
    func `requests for an unknown host name are rejected, including reads`(host: String) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", Array("v".utf8))))
            for target in ["/kv/k", "/kv/k?timeout=100", "/keys", "/health"] {
                let response = try await http.send(
                    Array("GET \(target) HTTP/1.1\r\nHost: \(host)\r\nConnection: close\r\n\r\n".utf8))
                #expect(response.status == 403)
                #expect(response.body.contains("foreign_host"))
                #expect(response.body.contains("cluster.hosts"))
                #expect(response.headers["content-type"] == "application/problem+json")
            }
            #expect(node.operations.isEmpty)
        }
    }

    @Test(arguments: [
        "127.0.0.1", "127.0.0.1:8001", "[::1]:8001", "[::1]", "10.1.2.3", "localhost", "LOCALHOST:80", "app.localhost",
        "worker1", "worker1:8001", "kv.example.com", "KV.example.com:8001", "kv.example.com.",
    ])
    func `requests for IP addresses, local names and configured names are served`(host: String) async throws {
        try await withServer(hosts: ["kv.Example.com"]) { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", Array("v".utf8))))
            let text = "GET /kv/k HTTP/1.1\r\nHost: \(host)\r\nConnection: close\r\n\r\n"
            #expect(try await http.send(Array(text.utf8)).status == 200)
        }
    }

    @Test func `a connection cannot switch to an unknown host name`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", Array("v".utf8))))
            let text =
                "GET /kv/k HTTP/1.1\r\nHost: x\r\n\r\n"
                + "GET /kv/k HTTP/1.1\r\nHost: evil.example\r\nConnection: close\r\n\r\n"
            let response = String(decoding: try await http.sendRaw(Array(text.utf8)), as: UTF8.self)
            #expect(response.contains("HTTP/1.1 200"))
            #expect(response.contains("HTTP/1.1 403"))
            #expect(node.operations.count == 1)
        }
    }

    @Test(arguments: ["", "Host: a\r\nHost: a\r\n", "Host: a\r\nHost: evil.example\r\n"])
    func `a request names one host`(fields: String) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let response = try await http.send(Array("GET /kv/k HTTP/1.1\r\n\(fields)Connection: close\r\n\r\n".utf8))
            #expect(response.status == 400)
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `HTTP 1·0 needs no host`() async throws {
        try await withServer { (http: RawHTTP, _: ScriptedNode) async throws in
            #expect(try await http.send(Array("GET /livez HTTP/1.0\r\nConnection: close\r\n\r\n".utf8)).status == 200)
        }
    }
}
