import KVHTTP
import KVProtocols
import KVReplication
import Testing

@Suite struct HostileRequestTests {
    @Test(arguments: [
        ("/kv/a%2Fb", "a/b"), ("/kv/a/b", "a/b"), ("/kv//a", "/a"), ("/kv/a//b/", "a//b/"), ("/kv/..", ".."),
        ("/kv/%2e%2e/%2e%2e/etc/passwd", "../../etc/passwd"), ("/kv/../x", "../x"), ("/kv/a%252Fb", "a%2Fb"),
        ("/kv/a+b", "a+b"), ("/kv/a%20b", "a b"), ("/kv/%3Cscript%3E", "<script>"), ("/kv/a%0D%0Ab", "a\r\nb"),
        ("/kv/%E2%82%AC", "€"), ("/kv/%3F%23", "?#"), ("/kv/health", "health"),
        ("http://elsewhere/kv/absolute", "absolute"),
    ])
    func `a key is decoded exactly once and never normalised`(target: String, key: String) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of(key, Array("v".utf8))))
            let response = try await http("GET", target)
            #expect(response.status == 200)
            #expect(node.operations == [.get(.of(key))])
        }
    }

    @Test(arguments: ["/kv/", "/kv/%00", "/kv/a%00b", "/kv/%FF", "/kv/%", "/kv/%4", "/kv/%zz", "/kv/%C0%AF"])
    func `an invalid key is rejected`(target: String) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let response = try await http("GET", target)
            #expect(response.status == 400)
            #expect(response.body.contains("bad_key"))
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `keys have at most 480 bytes`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", [])))
            #expect(try await http("GET", "/kv/" + String(repeating: "k", count: 480)).status == 200)
            #expect(try await http("GET", "/kv/" + String(repeating: "k", count: 481)).status == 400)
        }
    }

    @Test func `keys with line breaks never reach a header`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            let response = try await http("PUT", "/kv/a%0D%0AX-Evil:%201", body: "v")
            #expect(response.status == 200)
            #expect(response.headers["x-evil"] == nil)
            #expect(response.body.contains(#""key":"a\r\nX-Evil: 1""#))
        }
    }

    @Test(arguments: [
        (#"{"value":"#, "byte 9"), (#"{"value":"a","value":"b"}"#, "appears twice"), (#"{"value":1}"#, "a string"),
        (#"{"value":"a"} x"#, "after the JSON"), (#"{"other":"a"}"#, "unknown field"), ("{}", "is missing"),
        (#"{"value":"\ud800"}"#, "surrogate"), (#"{"value":"\udc00"}"#, "surrogate"), ("[]", "an object"),
        ("{\"value\":\"a\nb\"}", "control character"), (#"{"value":"a","ttl":0}"#, "ttl"), ("", "byte 0"),
        (#"{"value":"a","ttl":1e400}"#, "too large"), (#"{"value":"a","encoding":"rot13"}"#, "encoding"),
        (#"{"value":"a=","encoding":"base64"}"#, "base64"), (#"{"value":"a",}"#, "field name"),
        ("{\n\"value\" 1}", "line 2, column 9"),
    ])
    func `malformed JSON is rejected with its location`(body: String, hint: String) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let response = try await http.json("PUT", "/kv/a", body)
            #expect(response.status == 400)
            #expect(response.body.contains(hint), "\(response.body)")
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `oversized raw and JSON values get 413, with or without a length`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let large = String(repeating: "v", count: 5_000_000)
            #expect(try await http("PUT", "/kv/a", body: large).status == 413)
            #expect(try await http.json("PUT", "/kv/a", "{\"value\":\"\(large)\"}").status == 413)
            let one = try await http("PUT", "/kv/a", body: String(repeating: "v", count: (1 << 20) + 1))
            #expect(one.status == 413)
            #expect(one.headers["content-type"] == "application/problem+json")
            for (type, body) in [("text/plain", large), ("application/json", "{\"value\":\"\(large)\"}")] {
                let head = "PUT /kv/a HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Type: \(type)\r\n"
                let chunks = "\(String(body.utf8.count, radix: 16))\r\n\(body)\r\n0\r\n\r\n"
                let response = try await http.sendRaw(
                    Array((head + "Transfer-Encoding: chunked\r\n\r\n" + chunks).utf8))
                #expect(RawHTTP.parse(String(decoding: response, as: UTF8.self))?.status == 413)
            }
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `a value exactly at the size limit is accepted`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            #expect(try await http("PUT", "/kv/a", body: String(repeating: "v", count: 1 << 20)).status == 200)
        }
    }

    @Test func `an endless chunked body is cut off`() async throws {
        let limits = HTTPServerLimits(maximumDiscardedLength: 1 << 20)
        try await withServer(limits: limits) { (http: RawHTTP, node: ScriptedNode) async throws in
            var request = "PUT /kv/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
            let chunk = "10000\r\n" + String(repeating: "v", count: 65_536) + "\r\n"
            for _ in 0..<400 { request += chunk }
            let bytes = Array(request.utf8)
            // The server closes while bytes are still arriving. The response may be lost with them, but the close must
            // be seen.
            let response = RawHTTP.parse(String(decoding: try await http.sendRaw(bytes), as: UTF8.self))
            #expect(response == nil || response?.status == 413)
            #expect(node.operations.isEmpty)
        }
    }

    @Test(arguments: [
        "GET /kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab",
        "POST /batch HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        "GET /kv/a b HTTP/1.1\r\nHost: x\r\n\r\n", "nonsense\r\n\r\n", "GET /kv/a HTTP/1.1\r\nBad Name: x\r\n\r\n",
        "GET /kv/a HTTP/1.1\r\nHost: x\r\nX: a\r\n b\r\n\r\n",
    ])
    func `invalid HTTP gets 400 and closes the connection`(request: String) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let response = try await http.send(Array(request.utf8))
            #expect(response.status == 400)
            #expect(response.headers["content-type"] == "application/problem+json")
            #expect(response.headers["connection"] == "close")
            #expect(response.headers["date"]?.hasSuffix("GMT") == true)
            #expect(response.headers["x-content-type-options"] == "nosniff")
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `too many or oversized header fields get 431`() async throws {
        try await withServer { (http: RawHTTP, _: ScriptedNode) async throws in
            let many = (0..<200).map { "X-\($0): v\r\n" }.joined()
            for path in ["/livez", "/kv/a"] {
                let request = "GET \(path) HTTP/1.1\r\nHost: x\r\n\(many)\r\n"
                #expect(try await http.send(Array(request.utf8)).status == 431)
            }
            let long = String(repeating: "v", count: 40_000)
            #expect(
                try await http.send(Array("GET /kv/a HTTP/1.1\r\nHost: x\r\nX: \(long)\r\n\r\n".utf8)).status == 431)
        }
    }

    @Test func `a client that expects 100 Continue receives it`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            let text =
                "PUT /kv/a HTTP/1.1\r\nHost: x\r\nConnection: close\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\nv"
            let response = String(decoding: try await http.sendRaw(Array(text.utf8)), as: UTF8.self)
            #expect(response.hasPrefix("HTTP/1.1 100"))
            #expect(response.contains("HTTP/1.1 200"))
        }
    }

    @Test func `an incomplete request times out and closes its connection`() async throws {
        try await withServer(limits: HTTPServerLimits(idleTimeout: .milliseconds(200))) {
            (http: RawHTTP, _: ScriptedNode) async throws in
            #expect(try await http.sendRaw(Array("GET /kv/a HTT".utf8)).starts(with: "HTTP/1.1 408".utf8))
            #expect(
                try await http.sendRaw(Array("PUT /kv/a HTTP/1.1\r\nContent-Length: 5\r\n\r\nab".utf8)).count < 2_000)
        }
    }

    @Test func `an idle connection is closed with a response for a request in flight`() async throws {
        let limits = HTTPServerLimits(idleTimeout: .seconds(1), keepAlive: .seconds(1))
        try await withServer(limits: limits) { (http: RawHTTP, _: ScriptedNode) async throws in
            let text = try await http.connected { idle in
                idle.send("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
                return String(decoding: idle.receive(upTo: .max), as: UTF8.self)
            }
            #expect(text.contains("HTTP/1.1 408") && text.contains("not_applied"), "\(text)")
        }
    }

    @Test func `an idle connection has a longer timeout than an incomplete request`() async throws {
        let limits = HTTPServerLimits(idleTimeout: .milliseconds(200), keepAlive: .seconds(3_600))
        try await withServer(limits: limits) { (http: RawHTTP, _: ScriptedNode) async throws in
            let port = http.port
            let last = try await http.connected { resting in
                resting.send("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
                _ = resting.receive(upTo: 1)
                // Each of these closes after the timeout that an idle connection would have had.
                for _ in 0..<2 {
                    let stuck = RawConnection(port: port)
                    stuck?.send("GET /livez HTT")
                    _ = stuck?.receive(upTo: .max)
                }
                resting.send("GET /version HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
                return String(decoding: resting.receive(upTo: .max), as: UTF8.self)
            }
            #expect(last.contains("HTTP/1.1 200") && last.contains("\"version\""), "\(last)")
        }
    }

    @Test(arguments: ["/kv/a", "/livez", "/keys"])
    func `an HTTP 1.0 response is not chunked and closes the connection`(_ path: String) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("a", Array("v".utf8))))
            let response = String(
                decoding: try await http.sendRaw(Array("GET \(path) HTTP/1.0\r\n\r\n".utf8)), as: UTF8.self)
            #expect(response.contains(" 200 ") && !response.lowercased().contains("chunked"), "\(response)")
        }
    }

    @Test func `cross-origin writes and form posts are rejected`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: 1))
            #expect(try await http("PUT", "/kv/a", ["Origin": "http://evil.example"], body: "v").status == 403)
            #expect(try await http("DELETE", "/kv/a", ["Origin": "null"]).status == 403)
            let form = ["Content-Type": "application/x-www-form-urlencoded"]
            #expect(try await http("POST", "/kv/a/increment", form, body: "a=b").status == 415)
            #expect(try await http("POST", "/batch", ["Content-Type": "text/plain"], body: "{}").status == 415)
            #expect(node.operations.isEmpty)
            let own = ["Origin": "http://localhost:\(http.port)"]
            #expect(try await http("PUT", "/kv/a", own, body: "v").status == 200)
            node.respond(.value(.of("a", [])))
            #expect(try await http("GET", "/kv/a", ["Origin": "http://evil.example"]).status == 200)
        }
    }

    @Test(arguments: ["/", "/nothing", "/kv", "/keys/", "/watch/", "/kv/missing", "/debug/pprof", "*"])
    func `every response carries the security headers`(target: String) async throws {
        try await withServer { (http: RawHTTP, _: ScriptedNode) async throws in
            let response = try await http("GET", target)
            #expect(response.status == 404)
            #expect(response.headers["x-content-type-options"] == "nosniff")
            #expect(response.headers["content-security-policy"] == "default-src 'self'")
            #expect(response.headers["referrer-policy"] == "no-referrer")
            #expect(response.headers["x-frame-options"] == "DENY")
            #expect(response.headers["x-request-id"] != nil)
            #expect(response.headers["date"]?.hasSuffix("GMT") == true)
            #expect(response.headers["content-type"] == "application/problem+json")
        }
    }

    @Test(arguments: [
        ("PATCH", "/kv/a", "GET, HEAD, PUT, DELETE"), ("POST", "/kv/a", "GET, HEAD, PUT, DELETE"),
        ("PUT", "/keys", "GET, HEAD, DELETE"), ("GET", "/batch", "POST"), ("GET", "/txn", "POST"),
        ("DELETE", "/health", "GET, HEAD"),
    ])
    func `an unsupported method gets 405 with the allowed methods`(method: String, target: String, allowed: String)
        async throws
    {
        try await withServer { (http: RawHTTP, _: ScriptedNode) async throws in
            let response = try await http(method, target)
            #expect(response.status == 405)
            #expect(response.headers["allow"] == allowed)
        }
    }

    @Test(arguments: [
        "/kv/a?timeout=0", "/kv/a?timeout=60001", "/kv/a?timeout=x", "/kv/a?color=red", "/kv/a?consistency=eventual",
        "/kv/a?timeout=1&timeout=2", "/kv/a?%zz=1", "/keys?limit=0", "/keys?limit=1001", "/keys?cursor=!",
        "/keys?delimiter=", "/health?x=1", "/replicas",
    ])
    func `invalid query parameters are rejected`(target: String) async throws {
        try await withServer { (http: RawHTTP, _: ScriptedNode) async throws in
            #expect(try await http("GET", target).status == 400)
        }
    }

    @Test(arguments: ["has space", "line", String(repeating: "x", count: 65), "<script>"])
    func `an invalid request ID is replaced`(id: String) async throws {
        try await withServer { (http: RawHTTP, _: ScriptedNode) async throws in
            let response = try await http("GET", "/livez", ["X-Request-Id": id])
            #expect((response.headers["x-request-id"] == id) == (id == "line"))
        }
    }
}
