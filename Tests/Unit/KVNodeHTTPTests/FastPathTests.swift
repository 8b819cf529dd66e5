import KVHTTP
import KVProtocols
import KVReplication
import Testing

/// Behavior that is specific to the fast path. Every other suite runs against both paths, which shows that their
/// responses are the same.
@Suite struct ShortcutTests {
    /// The `X-Request-Id` of each response, in order.
    private func ids(_ bytes: [UInt8]) -> [String] {
        String(decoding: bytes, as: UTF8.self).split(separator: "\r\n").compactMap { line in
            line.lowercased().hasPrefix("x-request-id: ") ? String(line.dropFirst("x-request-id: ".count)) : nil
        }
    }

    @Test func `responses are in request order across the fast and general paths`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", Array("v".utf8))))
            let targets = [
                "/kv/a", "/kv/b", "/livez", "/kv/c", "/kv/d?timeout=100", "/kv/e", "/kv/f", "/version", "/livez",
                "/kv/g",
            ]
            var text = ""
            for (index, target) in targets.enumerated() {
                let end = index == targets.count - 1 ? "Connection: close\r\n" : ""
                text += "GET \(target) HTTP/1.1\r\nHost: x\r\nX-Request-Id: r\(index)\r\n\(end)\r\n"
            }
            let response = try await http.sendRaw(Array(text.utf8))
            #expect(ids(response) == targets.indices.map { "r\($0)" })
            #expect(node.operations == ["a", "b", "c", "d", "e", "f", "g"].map { Operation.get(.of($0)) })
        }
    }

    @Test func `thousands of pipelined requests all get a response`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            var text = ""
            for index in 0..<3_000 {
                text += "PUT /kv/k HTTP/1.1\r\nHost: x\r\nX-Request-Id: r\(index)\r\nContent-Length: 1\r\n\r\nv"
            }
            text += "DELETE /kv/k HTTP/1.1\r\nHost: x\r\nX-Request-Id: last\r\nConnection: close\r\n\r\n"
            let response = try await http.sendRaw(Array(text.utf8))
            #expect(ids(response) == (0..<3_000).map { "r\($0)" } + ["last"])
            #expect(node.operations.count == 3_001)
        }
    }

    /// Sends bodies that look like requests, a body that only the parser can delimit, and fast-path requests between
    /// them.
    @Test(arguments: [1, 3, 50, 10_000])
    func `fragmented requests are parsed like whole ones`(piece: Int) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            let inner = "PUT /kv/never HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n"
            let length = String(inner.utf8.count, radix: 16)
            let batch = #"{"operations": [{"op": "get", "key": "k"}]}"#
            let requests = [
                ("PUT /kv/a", "Content-Length: \(inner.utf8.count)\r\n", inner),
                ("POST /batch", "Content-Type: application/json\r\nContent-Length: \(batch.utf8.count)\r\n", batch),
                ("PUT /kv/b?timeout=4000", "Content-Length: \(inner.utf8.count)\r\n", inner), ("DELETE /kv/c", "", ""),
                ("PUT /kv/d", "Transfer-Encoding: chunked\r\n", "\(length)\r\n\(inner)\r\n0\r\n\r\n"),
                ("PUT /kv/e", "Content-Length: 1\r\nConnection: close\r\n", "v"),
            ]
            var text = ""
            for (index, (line, fields, body)) in requests.enumerated() {
                text += "\(line) HTTP/1.1\r\nHost: x\r\nX-Request-Id: r\(index)\r\n\(fields)\r\n\(body)"
            }
            let bytes = Array(text.utf8)
            let response = try await http.connected { connection in
                for start in stride(from: 0, to: bytes.count, by: piece) {
                    connection.send(Array(bytes[start..<min(start + piece, bytes.count)]))
                }
                return connection.receive(upTo: .max)
            }
            #expect(ids(response) == requests.indices.map { "r\($0)" })
            #expect(!node.operations.contains { $0.key == .of("never") })
            #expect(node.operations.count == 6)
        }
    }

    @Test func `a body that does not arrive in time is rejected`() async throws {
        let limits = HTTPServerLimits(bodyTimeout: .zero)
        try await withServer(usesFastPath: true, limits: limits) { (http: RawHTTP, node) async throws in
            let response = try await http.connected { connection in
                connection.send("PUT /kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\nv")
                return connection.receive(upTo: .max)
            }
            #expect(RawHTTP.parse(String(decoding: response, as: UTF8.self))?.status == 408)
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `a fragmented body is reassembled`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            let value = String(repeating: "0123456789", count: 6_000)
            #expect(try await http("PUT", "/kv/a", ["Content-Type": "text/plain"], body: value).status == 200)
            #expect(node.operations == [.put(.of("a"), value: Array(value.utf8), expiresAt: 0, .none)])
        }
    }

    @Test(arguments: [
        ["If-Match": "\"3.2.17\"", "if-match": "\"3.2.18\""],
        ["Connection": "keep-alive, close"], ["Upgrade": "h2c"],
    ])
    func `requests with complex headers get the same status with and without the fast path`(fields: [String: String])
        async throws
    {
        var statuses: [Int] = []
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", Array("v".utf8))))
            var text = "GET /kv/k HTTP/1.1\r\nHost: x\r\n"
            for (name, value) in fields.sorted(by: { $0.key < $1.key }) { text += "\(name): \(value)\r\n" }
            if fields["Connection"] == nil { text += "Connection: close\r\n" }
            statuses.append(try await http.send(Array((text + "\r\n").utf8)).status)
        }
        #expect(statuses.count == 2)
        #expect(statuses.first == statuses.last)
    }
}
