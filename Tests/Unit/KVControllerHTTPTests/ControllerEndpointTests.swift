import Foundation
import KVController
import KVControllerHTTP
import KVDocuments
import KVProtocols
import Synchronization
import Testing

@Suite struct ControllerEndpointTests {
    @Test func `the health response keeps its original fields and adds new ones`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            let response = try await cluster.request(.get, "/health")
            #expect(response.status == 200)
            #expect(
                response.body.contains(#""status":"controller up","storable":true,"verdict":"ok","workers_count":3}"#))
            #expect(response.body.hasSuffix("\n"))
            #expect(response.headers["content-security-policy"] == "default-src 'self'")
        }
    }

    @Test func `the map endpoint accepts a key and decodes it once`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            #expect(try await cluster.request(.get, "/map").body.hasPrefix(#"{"cluster":"test","epoch":7,"#))
            #expect(try await cluster.request(.get, "/map?key=a%2Fb%2520+c").body.contains(#""key":"a/b%20 c","#))
            cluster.controller.script.withLock { $0.error = ControllerError(.notReady, "not yet") }
            let early = try await cluster.request(.get, "/map")
            #expect(early.status == 503)
            #expect(early.headers["retry-after"] == "1")
            cluster.controller.script.withLock { $0.error = ControllerError(.badKey, "no key") }
            let bad = try await cluster.request(.get, "/map?key=")
            #expect(bad.status == 400)
            #expect(bad.body.contains(#""code":"bad_key""#), "the word that nodes use")
        }
    }

    @Test func `node operations are accepted, rejected, or report an unknown node`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            #expect(try await cluster.request(.post, "/nodes/worker2/drain").status == 202)
            #expect(try await cluster.request(.post, "/nodes/worker2/undrain").status == 202)
            #expect(try await cluster.request(.delete, "/nodes/worker%202").status == 202)
            #expect(try await cluster.request(.delete, "/nodes/worker3?after_stop=true").status == 202)
            #expect(try await cluster.request(.delete, "/nodes/worker3?after_stop=soon").status == 400)
            #expect(
                cluster.controller.script.withLock { $0.asked } == [
                    "drain worker2", "undrain worker2", "remove worker 2", "remove worker3 after its stop",
                ])
            cluster.controller.script.withLock { $0.error = ControllerError(.conflict, "too few") }
            #expect(try await cluster.request(.post, "/nodes/worker2/drain").status == 409)
            cluster.controller.script.withLock { $0.error = ControllerError(.unknownNode, "who") }
            #expect(try await cluster.request(.delete, "/nodes/x").status == 404)
            #expect(try await cluster.request(.get, "/nodes/x").status == 404)
            #expect(try await cluster.request(.get, "/nodes/worker1").status == 200)
            #expect(try await cluster.request(.get, "/nodes/worker1/drain").headers["allow"] == "POST")
            #expect(try await cluster.request(.post, "/nodes/worker1/explode").status == 404)
            let foreign = [("Origin", "http://evil.example")]
            #expect(try await cluster.request(.post, "/nodes/worker2/drain", foreign).status == 403)
        }
    }

    @Test func `the dispensable endpoint reports whether a node's data is still needed`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            let path = "/nodes/worker1/dispensable"
            #expect(try await cluster.request(.get, path).body == "{\"dispensable\":true}\n")
            cluster.controller.script.withLock { $0.obstacle = "worker2 lags" }
            let body = #"{"dispensable":false,"reason":"worker2 lags"}"# + "\n"
            #expect(try await cluster.request(.get, path).body == body)
            #expect(try await cluster.request(.post, path).status == 405)
        }
    }

    @Test func `an alarm about failed nodes can be acknowledged`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            let response = try await cluster.request(.post, "/alarm/acknowledge")
            #expect(response.status == 200)
            #expect(response.body == #"{"acknowledged":["worker1","worker2"]}"# + "\n")
            #expect(cluster.controller.script.withLock { $0.asked } == ["acknowledge"])
            cluster.controller.script.withLock { $0.error = ControllerError(.conflict, "no alarm") }
            let none = try await cluster.request(.post, "/alarm/acknowledge")
            #expect(none.status == 409)
            #expect(none.body.contains(#""code":"conflict""#))
            #expect(try await cluster.request(.get, "/alarm/acknowledge").headers["allow"] == "POST")
            #expect(try await cluster.request(.post, "/alarm/acknowledge?node=x").status == 400)
            #expect(try await cluster.request(.post, "/alarm").status == 404)
            let foreign = [("Origin", "http://evil.example")]
            #expect(try await cluster.request(.post, "/alarm/acknowledge", foreign).status == 403)
        }
    }

    @Test func `a recovery can be previewed or executed`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            let rehearsal = try await cluster.request(.get, "/recover")
            #expect(rehearsal.status == 200 && rehearsal.body.contains(#""done":false"#))
            let done = try await cluster.request(.post, "/recover?accept_loss=true&restored=worker1%2Cworker2")
            #expect(done.status == 200 && done.body.contains(#""done":true"#))
            let asked = cluster.controller.script.withLock { $0.asked }
            #expect(asked == ["rehearse: ", "recover accepting loss: worker1 worker2"])
            #expect(try await cluster.request(.put, "/recover").headers["allow"] == "GET, HEAD, POST")
            #expect(try await cluster.request(.post, "/recover?yes=1").status == 400)
        }
    }

    @Test func `a heartbeat gets a response`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            let heartbeat = Heartbeat(
                name: "worker1", node: NodeID(0), cluster: 0, incarnation: 1, boot: 1, durable: 0, address: "a:1",
                peerAddress: "a:2", zone: "", mapEpoch: 0, backend: "memory", health: .init(ok: true), keys: 0,
                bytesOnDisk: 0, leading: [], version: "0.1.0")
            let body = String(decoding: try JSONEncoder().encode(heartbeat), as: UTF8.self)
            let response = try await cluster.request(.post, "/internal/heartbeat", body: body)
            #expect(response.status == 200)
            let reply = try JSONDecoder().decode(HeartbeatReply.self, from: Data(response.body.utf8))
            #expect(reply == HeartbeatReply(verdict: .welcome, cluster: 9, node: NodeID(1)))
            #expect(try await cluster.request(.post, "/internal/heartbeat", body: "{}").status == 400)
            let large = String(repeating: " ", count: (16 << 20) + 1)
            #expect(try await cluster.request(.post, "/internal/heartbeat", body: large).status == 413)
            cluster.controller.script.withLock { $0.error = ControllerError(.unavailable, "no disk") }
            #expect(try await cluster.request(.post, "/internal/heartbeat", body: body).status == 503)
        }
    }

    @Test func `events are returned as JSON`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            for id in 1...3 { cluster.controller.record(UInt64(id)) }
            let response = try await cluster.request(.get, "/events?after=1&limit=1")
            #expect(response.body.hasPrefix(#"{"events":[{"id":2,"kind":"node_up""#))
            #expect(try await cluster.request(.get, "/events?limit=1001").status == 400)
            #expect(try await cluster.request(.patch, "/events").headers["allow"] == "GET, HEAD")
        }
    }

    @Test func `the event stream resumes after the last event seen`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            for id in 1...3 { cluster.controller.record(UInt64(id)) }
            let headers = [("Accept", "text/event-stream"), ("Last-Event-ID", "1")]
            let (type, text) = try await cluster.stream("/events?after=0", headers) { text in
                if text.contains("id: 3\n"), !text.contains("id: 4\n") { cluster.controller.record(4) }
                return text.contains("id: 4\n")
            }
            #expect(type == "text/event-stream; charset=utf-8")
            #expect(text.contains("id: 2\nevent: node_up\ndata: {\"id\":2,"))
            #expect(!text.contains("id: 1\n"))
            let bad = try await cluster.request(
                .get, "/events", [("Accept", "text/event-stream"), ("Last-Event-ID", "x")])
            #expect(bad.status == 400)
        }
    }

    @Test func `the state is streamed immediately and on each change`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            let (type, text) = try await cluster.stream("/stream") { text in
                cluster.controller.script.withLock { $0.verdict = .degraded }
                return text.contains("degraded")
            }
            #expect(type == "text/event-stream; charset=utf-8")
            let state = try #require(text.split(separator: "\n").first { $0.hasPrefix("data: ") }).dropFirst(6)
            let members = try #require(
                try JSONSerialization.jsonObject(with: Data(state.utf8)) as? [String: Any])
            #expect(members["health"] is [String: Any])
            #expect((members["nodes"] as? [[String: Any]])?.first?["name"] as? String == "worker1")
            #expect(members["partitions"] is [Any])
            #expect((members["work"] as? [[String: Any]])?.first?["partitions_left"] as? Int == 3)
            #expect(text.hasPrefix("event: state\n"))
        }
    }

    @Test func `a change stream begins with the full state and also delivers events`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            cluster.controller.record(1)
            let (_, text) = try await cluster.stream("/stream?changes=true") { text in
                if text.contains("event: state"), !text.contains("event: changes") {
                    cluster.controller.script.withLock { $0.verdict = .degraded }
                }
                if text.contains("degraded"), !text.contains("event: event") { cluster.controller.record(2) }
                return text.contains("event: event") && text.contains("data: {}\n")
            }
            let messages = text.components(separatedBy: "\n\n")
            #expect(messages[0].hasPrefix("event: state\ndata: {\"health\":"))
            let change = try #require(messages.first { $0.contains("degraded") })
            #expect(change.hasPrefix("event: changes\ndata: {\"health\":"))
            #expect(!change.contains("\"nodes\":["), "their heartbeats are older, and nothing else")
            #expect(text.contains("id: 2\nevent: event\ndata: {\"id\":2,"))
            #expect(!text.contains("id: 1\n"))
            #expect(try await cluster.request(.get, "/stream?change=true").status == 400)
        }
    }

    @Test func `history and plan requests are passed to the controller`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            let response = try await cluster.request(.get, "/history")
            #expect(response.body == #"{"from":1,"series":{"writes":[null,1.5]},"step_ms":5000}"# + "\n")
            #expect(try await cluster.request(.get, "/history?range=7d&node=worker1").status == 200)
            #expect(try await cluster.request(.get, "/history?range=8d").status == 400)
            #expect(try await cluster.request(.post, "/nodes/worker1/drain?plan=true").status == 200)
            #expect(try await cluster.request(.post, "/nodes/worker1/drain?plan=false").status == 202)
            #expect(try await cluster.request(.post, "/nodes/worker1/undrain?plan=true").status == 400)
            #expect(
                cluster.controller.script.withLock { $0.asked } == [
                    "history 15m of all", "history 7d worker1", "plan worker1", "drain worker1",
                ])
        }
    }

    @Test(arguments: [("gzip, deflate, br", true), ("identity", false), ("gzip;q=0", false), ("br, gzip; q=0.5", true)])
    func `the web console is served compressed to clients that accept gzip`(_ accepted: String, _ isPacked: Bool)
        async throws
    {
        try await withCluster { (cluster: Cluster) async throws in
            let plain = try await cluster.request(.get, "/main.js")
            let response = try await cluster.request(.get, "/main.js", [("Accept-Encoding", accepted)])
            #expect(response.headers["content-encoding"] == (isPacked ? "gzip" : nil))
            #expect(response.headers["vary"] == "Accept-Encoding")
            #expect((response.body == plain.body) != isPacked)
            if isPacked { #expect(response.body.utf8.count < plain.body.utf8.count) }
        }
    }

    @Test(arguments: ["gzip;q=0", "gzip;Q=0", "gzip;\tq=0"])
    func `a client that rejects gzip gets neither it nor a 304 for it`(_ field: String) async throws {
        try await withCluster { (cluster: Cluster) async throws in
            let packed = try await cluster.request(.get, "/", [("Accept-Encoding", "gzip")])
            let known = ("If-None-Match", try #require(packed.headers["etag"]))
            #expect(try await cluster.request(.get, "/", [("Accept-Encoding", "gzip"), known]).status == 304)
            let plain = try await cluster.request(.get, "/", [("Accept-Encoding", field), known])
            #expect(plain.status == 200 && plain.headers["content-encoding"] == nil)
        }
    }

    @Test func `the web console and its assets are served with ETags`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            let page = try await cluster.request(.get, "/")
            #expect(page.status == 200)
            #expect(page.headers["content-type"] == "text/html; charset=utf-8")
            #expect(page.headers["cache-control"] == "no-cache")
            let tag = try #require(page.headers["etag"])
            #expect(try await cluster.request(.get, "/", [("If-None-Match", tag)]).status == 304)
            for path in ["/main.js", "/base.css"] {
                let own = try #require(try await cluster.request(.get, path).headers["etag"])
                #expect(try await cluster.request(.get, path, [("If-None-Match", own)]).status == 304)
                #expect(try await cluster.request(.get, path, [("If-None-Match", tag)]).status == 200)
            }
            #expect(try await cluster.request(.head, "/").body.isEmpty)
            #expect(try await cluster.request(.put, "/", body: "x").status == 405)
            #expect(try await cluster.request(.get, "/..%2fetc/passwd").status == 404)
        }
    }

    @Test func `a control port is not ready while its node is not`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            cluster.controller.script.withLock { $0.readinessObstacle = "worker1: isolated" }
            let ready = try await cluster.request(.get, "/readyz")
            #expect(ready.status == 503 && ready.body.contains("not_ready") && ready.body.contains("worker1: isolated"))
            #expect(try await cluster.request(.get, "/livez").status == 200)
        }
    }

    @Test func `the metrics, version and liveness endpoints respond`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            let metrics = try await cluster.request(.get, "/metrics").body
            #expect(metrics.contains("kv_partitions{state=\"leaderless\"} 1\n"))
            #expect(try await cluster.request(.get, "/version").body.contains("\"protocol\":1"))
            #expect(try await cluster.request(.get, "/livez").status == 200)
            #expect(try await cluster.request(.get, "/readyz").status == 200)
            #expect(try await cluster.request(.get, "/health?x=1").status == 400)
            #expect(try await cluster.request(.patch, "/nodes").status == 405)
            #expect(try await cluster.request(.get, "/nowhere").headers["content-type"] == "application/problem+json")
        }
    }
}
