import KVHTTP
import KVProtocols
import KVReplication
import Synchronization
import Testing

@Suite(.timeLimit(.minutes(3))) struct BodyBudgetTests {
    private static let raw = ["Content-Type": "text/plain"]

    private func limits(_ bytes: Int) -> HTTPServerLimits {
        var limits = HTTPServerLimits(idleTimeout: .seconds(180), bodyTimeout: .seconds(180))
        limits.maximumRequestBytes = bytes
        return limits
    }

    private func put(_ bytes: Int, _ http: RawHTTP) async throws -> RawHTTP.Response {
        try await http("PUT", "/kv/k", Self.raw, body: String(repeating: "v", count: bytes))
    }

    private func awaitUse(_ bytes: Int, _ http: RawHTTP) async throws {
        while try await !http("GET", "/metrics").body.contains("kv_http_request_bytes \(bytes)\n") {
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    @Test func `an exhausted budget rejects large bodies and accepts small ones`() async throws {
        try await withServer(limits: limits(0)) { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            for bytes in [30_000, 300_000] {
                let response = try await put(bytes, http)
                #expect(response.status == 503 && response.headers["retry-after"] == "1")
                #expect(response.body.contains("request bodies") && response.body.contains("not_applied"))
            }
            #expect(node.operations.isEmpty)
            #expect(try await put(20_000, http).status == 200)
            #expect(try await http("GET", "/metrics").body.contains("rejections_total{pool=\"request\"} 2\n"))
        }
    }

    @Test func `a sender holds memory for the bytes that it has sent, until it disconnects`() async throws {
        try await withServer(limits: limits(1_000)) { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            let slow = try #require(RawConnection(port: http.port))
            slow.send("PUT /kv/k HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\nv")
            #expect(try await put(300_000, http).status == 200, "one body may exceed the budget")
            try await awaitUse(0, http)
            slow.send(String(repeating: "v", count: 29_999))
            try await awaitUse(90_000 - 65_536, http)
            #expect(try await put(300_000, http).status == 503)
            slow.endInput()
            try await awaitUse(0, http)
            #expect(try await put(30_000, http).status == 200)
            try await awaitUse(0, http)
        }
    }
}
