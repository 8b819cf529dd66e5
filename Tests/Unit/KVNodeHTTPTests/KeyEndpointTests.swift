import KVHTTP
import KVNode
import KVProtocols
import KVReplication
import Synchronization
import Testing

@Suite struct KeyEndpointTests {
    // MARK: Writing

    @Test func `a write returns 200 with version, quorum and leader`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            let response = try await http.json("PUT", "/kv/mykey", #"{"value":"my\nvalue"}"#)
            #expect(response.status == 200)
            #expect(response.body == #"{"key":"mykey","version":"3.2.17","acks":2,"required":2}"# + "\n")
            #expect(response.headers["etag"] == "\"3.2.17\"")
            #expect(response.headers["kv-served-by"] == "worker1")
            #expect(response.headers["kv-leader"] == "worker2")
            #expect(
                node.operations == [.put(.of("mykey"), value: Array("my\nvalue".utf8), expiresAt: 0, .none)])
            #expect(node.script.withLock { $0.timeouts } == [5_000])
        }
    }

    @Test func `curl's default content type counts as JSON, and no content type as raw unless it looks like JSON`()
        async throws
    {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            let form = ["Content-Type": "application/x-www-form-urlencoded"]
            #expect(try await http("PUT", "/kv/a", form, body: #"{"value":"v"}"#).status == 200)
            #expect(try await http("PUT", "/kv/b", body: #"{"name":"v"}"#).status == 200)
            let unclear = try await http("PUT", "/kv/c", body: #" {"value":"v","ttl":2}"#)
            #expect(unclear.status == 415 && unclear.body.contains("missing_type"))
            #expect(
                node.operations == [
                    .put(.of("a"), value: Array("v".utf8), expiresAt: 0, .none),
                    .put(.of("b"), value: Array(#"{"name":"v"}"#.utf8), expiresAt: 0, .none),
                ])
        }
    }

    @Test(arguments: [
        ("Content-Range", "bytes 6-9/10", 400, "partial_body"), ("Content-Encoding", "gzip", 415, "encoded_body"),
        ("Content-Type", "multipart/form-data; boundary=b", 415, "form_body"),
    ])
    func `partial, compressed and form bodies are rejected as values`(
        _ field: String, _ value: String, _ status: Int, _ code: String
    ) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let response = try await http("PUT", "/kv/a", [field: value], body: "6789")
            #expect(response.status == status && response.body.contains("\"code\":\"\(code)\""), "\(response.body)")
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `base64 and time to live arrive decoded`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            let before = node.clusterTime
            _ = try await http.json("PUT", "/kv/a?timeout=250", #"{"value":"/wA=","encoding":"base64","ttl":1.5}"#)
            _ = try await http("PUT", "/kv/b?ttl=60", ["Content-Type": "text/plain"], body: "raw")
            guard case .put(_, let value, let expiry, _) = node.operations[0],
                case .put(_, let raw, let rawExpiry, _) = node.operations[1]
            else {
                Issue.record("no put")
                return
            }
            #expect(value == [0xFF, 0x00])
            #expect(expiry >= before + 1_500)
            #expect(expiry <= node.clusterTime + 1_500)
            #expect(raw == Array("raw".utf8) && before + 60_000...node.clusterTime + 60_000 ~= rawExpiry)
            #expect(node.script.withLock { $0.timeouts } == [250, 5_000])
        }
    }

    @Test(arguments: [
        (["If-None-Match": "*"], Condition.absent),
        (["If-Match": "*"], .present),
        (["If-Match": "\"3.2.17\", \"3.2.18\""], .version([.one, .two])),
        (["If-Match": "W/\"3.2.17\""], .version([])),
        (["If-Match": "\"no version\""], .version([])),
    ])
    func `conditions reach the leader`(headers: [String: String], condition: Condition) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.two, acks: 2, required: 2, value: nil))
            let response = try await http("PUT", "/kv/a", headers, body: "v")
            #expect(response.status == (condition == .absent ? 201 : 200))
            #expect(node.operations == [.put(.of("a"), value: Array("v".utf8), expiresAt: 0, condition)])
        }
    }

    @Test(arguments: [
        ["If-Match": "unquoted"], ["If-None-Match": "\"3.2.17\""], ["If-Match": "*", "If-None-Match": "*"],
    ])
    func `malformed conditions are rejected`(headers: [String: String]) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            #expect(try await http("PUT", "/kv/a", headers, body: "v").status == 400)
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `a delete returns 204 whether or not the key exists`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            #expect(try await http("DELETE", "/kv/a").status == 204)
            node.respond(.absent)
            let response = try await http("DELETE", "/kv/a", ["If-Match": "\"3.2.17\""])
            #expect(response.status == 204)
            #expect(response.body.isEmpty)
            #expect(node.operations == [.delete(.of("a"), .none), .delete(.of("a"), .version([.one]))])
        }
    }

    @Test func `increment takes a step and returns the sum`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 3, required: 2, value: 42))
            let response = try await http.json("POST", "/kv/a/b/increment", #"{"by":-2}"#)
            #expect(response.status == 200)
            #expect(response.body.contains(#""value":"42""#))
            #expect(try await http("POST", "/kv/increment/increment").status == 200)
            #expect(node.operations == [.increment(.of("a/b"), by: -2), .increment(.of("increment"), by: 1)])
        }
    }

    @Test func `a key that ends in increment is accessible with methods other than POST`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("a/increment", Array("v".utf8))))
            #expect(try await http("GET", "/kv/a/increment").body.contains(#""key":"a/increment""#))
        }
    }

    // MARK: Reading

    @Test func `text is returned as text and other bytes as base64`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", Array("<é\"\u{1}>".utf8), expiresAt: 9_999_999_999_999)))
            let text = try await http("GET", "/kv/k")
            #expect(text.status == 200)
            #expect(
                text.body == #"{"key":"k","value":"<é\"\u0001>","version":"3.2.17","expires_at":9999999999999}"# + "\n")
            #expect(text.headers["content-type"] == "application/json")
            node.respond(.value(.of("k", [0xFF, 0x00])))
            #expect(try await http("GET", "/kv/k").body.contains(#""value":"/wA=","encoding":"base64""#))
        }
    }

    @Test func `a raw value is served as an attachment`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", Array("<script>".utf8))))
            let response = try await http("GET", "/kv/k", ["Accept": "application/octet-stream"])
            #expect(response.body == "<script>")
            #expect(response.headers["content-type"] == "application/octet-stream")
            #expect(response.headers["content-disposition"] == "attachment")
        }
    }

    @Test func `HEAD returns the headers of GET and no body`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", Array("v".utf8))))
            let (get, head) = (try await http("GET", "/kv/k"), try await http("HEAD", "/kv/k"))
            #expect(head.status == 200)
            #expect(head.body.isEmpty)
            #expect(head.headers["content-length"] == get.headers["content-length"])
            #expect(head.headers["etag"] == get.headers["etag"])
            node.respond(.absent)
            #expect(try await http("HEAD", "/kv/k").status == 404)
        }
    }

    /// Each form is a separate representation, with its own strong ETag.
    @Test func `a matching ETag returns 304 only for the same representation`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", Array("v".utf8))))
            let raw = ["Accept": "application/octet-stream"]
            for (accept, own, other) in [([:], "3.2.17-json", "3.2.17"), (raw, "3.2.17", "3.2.17-json")] {
                func get(_ name: String, _ tags: String) async throws -> RawHTTP.Response {
                    try await http("GET", "/kv/k", accept.merging([name: tags]) { $1 })
                }
                let same = try await get("If-None-Match", "\"9.9.9\", W/\"\(own)\"")
                #expect(same.status == 304 && same.body.isEmpty)
                #expect(same.headers["etag"] == "\"\(own)\"" && same.headers["vary"] == "Accept")
                #expect(try await get("If-None-Match", "\"\(other)\"").status == 200)
                #expect(try await get("If-Match", "\"\(own)\"").status == 200)
                #expect(try await get("If-Match", "\"\(other)\"").status == 200)
                #expect(try await get("If-Match", "\"9.9.9\"").status == 412)
            }
        }
    }

    @Test func `a weak ETag that cannot match is explained`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.conditionFailed(current: .one))
            let weak = try await http("PUT", "/kv/k", ["If-Match": "W/\"3.2.17\""], body: "v")
            #expect(weak.status == 412 && weak.body.contains("weak"), "\(weak.body)")
            let old = try await http("PUT", "/kv/k", ["If-Match": "W/\"3.2.16\""], body: "v")
            #expect(old.status == 412 && !old.body.contains("weak"), "\(old.body)")
        }
    }

    @Test func `a local read returns this node's own record`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock { $0.localRecord = .of("k", Array("old".utf8)) }
            #expect(try await http("GET", "/kv/k?consistency=local&node=worker1").body.contains("old"))
            #expect(node.operations.isEmpty)
            node.script.withLock { $0.localRecord = .of("k", Array("old".utf8), expiresAt: 1) }
            #expect(try await http("GET", "/kv/k?consistency=local").status == 404)
            node.script.withLock { $0.localError = StorageError(.invalid, "no member") }
            #expect(try await http("GET", "/kv/k?consistency=local").body.contains("not_a_member"))
            let other = try await http("GET", "/kv/k?consistency=local&node=worker9")
            #expect(other.status == 400)
            #expect(other.body.contains("worker9"))
        }
    }

    // MARK: Errors

    @Test(arguments: [
        (Outcome.absent, 404, "not_found"),
        (.conditionFailed(current: .two), 412, "condition_failed"),
        (.conditionFailed(current: nil), 412, "condition_failed"),
        (.rejected(.noQuorum(reachable: 1, required: 2)), 503, "no_quorum"),
        (.rejected(.timeout), 503, "timeout"),
        (.rejected(.electing), 503, "electing"),
        (.rejected(.notLeader(leader: nil)), 503, "not_leader"),
        (.rejected(.overloaded), 503, "overloaded"),
        (.rejected(.failed), 503, "storage_failed"),
        (.rejected(.full), 507, "disk_full"),
        (.notANumber(current: .one), 409, "not_a_number"),
        (.unknown(acked: 1, required: 2), 504, "outcome_unknown"),
        (.barrierPassed, 500, "internal"),
    ])
    func `failed outcomes map to problem responses`(outcome: Outcome, status: Int, code: String) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(outcome)
            let response = try await http("PUT", "/kv/a", ["X-Request-Id": "mine-1"], body: "1")
            #expect(response.status == status)
            #expect(response.headers["content-type"] == "application/problem+json")
            #expect(response.headers["kv-served-by"] == "worker1")
            #expect(response.body.contains("\"code\":\"\(code)\""))
            #expect(response.body.contains(#""request_id":"mine-1""#))
            #expect((response.headers["retry-after"] == "1") == (status == 503))
            switch status {
            case 503: #expect(response.body.contains(#""outcome":"not_applied""#))
            case 504: #expect(response.body.contains(#""required":2,"acked":1,"outcome":"unknown""#))
            default: break
            }
            if outcome == .conditionFailed(current: .two) { #expect(response.headers["etag"] == "\"3.2.18\"") }
        }
    }
}
