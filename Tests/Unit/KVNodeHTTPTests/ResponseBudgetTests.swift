import KVHTTP
import KVProtocols
import KVReplication
import Synchronization
import Testing

@Suite(.timeLimit(.minutes(3))) struct ResponseBudgetTests {
    private static let mixed = #"{"then":[{"op":"get","key":"{a}1"},{"op":"increment","key":"{a}2"}]}"#

    private func limits(_ bytes: Int) -> HTTPServerLimits {
        var limits = HTTPServerLimits(idleTimeout: .seconds(180))
        limits.maximumResponseBytes = bytes
        return limits
    }

    private func value(_ count: Int, of byte: UInt8 = 65) -> Outcome {
        .value(.of("k", [UInt8](repeating: byte, count: count)))
    }

    private func readLimits(_ node: ScriptedNode) -> [UInt32?] {
        node.operations.map { if case .transaction(let transaction) = $0 { transaction.readLimit } else { 0 } }
    }

    @Test func `a slow reader holds its share of the budget until it disconnects`() async throws {
        try await withServer(limits: limits(1 << 20)) { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(value(8 << 20))
            let request = "GET /kv/k HTTP/1.1\r\nHost: x\r\nAccept: application/octet-stream\r\n\r\n"
            let statuses = try await http.connected(receiveBuffer: 65_536) { slow -> [String] in
                [slow, RawConnection(port: http.port)].compactMap { $0 }.map { connection in
                    connection.send(request)
                    return String(decoding: connection.receive(upTo: 12).prefix(12), as: UTF8.self)
                }
            }
            #expect(statuses == ["HTTP/1.1 200", "HTTP/1.1 503"])
            while try await !http("GET", "/metrics").body.contains("kv_http_response_bytes 0\n") {
                try await Task.sleep(for: .milliseconds(10))
            }
        }
    }

    @Test func `an exhausted budget rejects large reads and serves small ones`() async throws {
        try await withServer(limits: limits(0)) { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(value(20_000))
            #expect(try await http("GET", "/kv/k").status == 200)
            node.respond(value(20_000, of: 0))
            #expect(try await http("GET", "/kv/k").status == 503)
            node.respond(value(100_000))
            let batch = try await http.json("POST", "/batch", #"{"operations":[{"op":"get","key":"k"}]}"#)
            #expect(batch.status == 200 && batch.body.contains("overloaded"))
            node.respond(.transacted(true, [value(100_000)]))
            #expect(try await http.json("POST", "/txn", #"{"then":[{"op":"get","key":"k"}]}"#).status == 503)
            #expect(try await http.json("POST", "/txn", Self.mixed).status == 200, "a commit is never rejected")
            node.script.withLock { ($0.keys, $0.listedValue) = ([.of("k")], [UInt8](repeating: 65, count: 100_000)) }
            #expect(try await http("GET", "/keys?values=true").status == 503)
        }
    }

    @Test func `a writing transaction reads only as much as it has reserved`() async throws {
        let cases: [(budget: Int, status: Int, limits: [UInt32?])] = [
            (1_000, 413, [8_192, 131_072, 1_048_576, nil]), (0, 503, [8_192]),
        ]
        for expected in cases {
            try await withServer(limits: limits(expected.budget)) { (http: RawHTTP, node: ScriptedNode) async throws in
                node.respond(.rejected(.tooLarge))
                let response = try await http.json("POST", "/txn", Self.mixed)
                #expect(response.status == expected.status && response.body.contains("not_applied"))
                #expect(readLimits(node) == expected.limits)
            }
        }
    }

    @Test func `an error does not echo long input`() async throws {
        try await withServer { (http: RawHTTP, _: ScriptedNode) async throws in
            let response = try await http.json("POST", "/txn", #"{"\#(String(repeating: "n", count: 50_000))":1}"#)
            #expect(response.status == 400 && response.body.utf8.count < 2_500)
            #expect(response.body.contains("expected if, then or else"))
        }
    }
}
