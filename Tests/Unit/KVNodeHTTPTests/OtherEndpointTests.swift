import KVHTTP
import KVNode
import KVNodeHTTP
import KVProtocols
import KVReplication
import KVTestSupport
import Logging
import NIOPosix
import Synchronization
import Testing

@Suite struct OtherEndpointTests {
    @Test func `keys come in pages with a cursor`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock { $0.keys = ["a", "b", "c"].map(Key.of) }
            let first = try await http("GET", "/keys?limit=2&values=true")
            #expect(first.status == 200)
            #expect(first.body.contains(#"{"key":"a","value":"a","version":"3.2.17","size":1}"#))
            #expect(first.body.contains(#""next_cursor":"Yg""#))
            let second = try await http("GET", "/keys?limit=2&cursor=Yg")
            #expect(
                second.body
                    == #"{"keys":[{"key":"c","version":"3.2.17"}],"prefixes":[],"next_cursor":null,"incomplete":[]}"#
                    + "\n")
        }
    }

    @Test(arguments: [
        ("abcdef", 4, "abcd"), ("abc", 4, "abc"), ("aéé", 4, "aé"), ("é😀", 4, "é"), ("é😀", 6, "é😀"),
    ])
    func `a preview is the beginning of the text`(_ value: String, _ length: Int, _ shown: String) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock { ($0.keys, $0.listedValue) = ([.of("a")], Array(value.utf8)) }
            let response = try await http("GET", "/keys?preview=\(length)").body
            #expect(
                response.contains(#"{"key":"a","value":"\#(shown)","version":"3.2.17","size":\#(value.utf8.count)}"#),
                "\(response)")
        }
    }

    @Test func `binary previews are cut at any byte, and the preview length is limited`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock { ($0.keys, $0.listedValue) = ([.of("a")], [UInt8](repeating: 0x80, count: 9)) }
            #expect(try await http("GET", "/keys?preview=3").body.contains(#""value":"gICA","encoding":"base64""#))
            #expect(try await http("GET", "/keys?preview=0").status == 400)
            #expect(try await http("GET", "/keys?preview=4097").status == 400)
        }
    }

    @Test func `a page of previews holds more keys than a page of full values`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock {
                ($0.keys, $0.listedValue) = ((0..<9).map { .of("\($0)") }, [UInt8](repeating: 0x61, count: 1 << 20))
            }
            #expect(try await http("GET", "/keys?values=true").body.contains(#""next_cursor":"Mw""#))
            #expect(try await http("GET", "/keys?preview=9").body.contains(#""next_cursor":null"#))
        }
    }

    @Test func `every client has all permissions if there are no tokens`() async throws {
        try await withServer { (http: RawHTTP, _: ScriptedNode) async throws in
            #expect(try await http("GET", "/whoami").body == #"{"name":"","prefix":"","rights":"admin"}"# + "\n")
        }
    }

    @Test func `a delimiter groups keys as directories`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock { $0.keys = ["a/1", "a/2", "a/3", "b", "c/x/y", "d"].map(Key.of) }
            let all = try await http("GET", "/keys?delimiter=/&limit=4")
            #expect(all.body.contains(#""prefixes":["a/","c/"],"next_cursor":null"#))
            #expect(all.body.contains(#"[{"key":"b","version":"3.2.17"},{"key":"d","version":"3.2.17"}]"#))
            let one = try await http("GET", "/keys?delimiter=/&limit=1")
            #expect(one.body.contains(#""keys":[],"prefixes":["a/"]"#))
            let inside = try await http("GET", "/keys?delimiter=%2F&prefix=c/")
            #expect(inside.body.contains(#""prefixes":["c/x/"]"#))
        }
    }

    @Test func `a listing that lacks partitions fails, unless it accepts a partial page`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock { $0.incomplete = [PartitionID(9), PartitionID(4)] }
            for keys in [[], [Key.of("a")]] {
                node.script.withLock { $0.keys = keys }
                for query in ["", "consistency=local", "partial=false", "match=a", "preview=1", "delimiter=/"] {
                    #expect(try await http("GET", "/keys?\(query)").body.contains(#""code":"no_partition""#))
                }
                #expect(try await http("GET", "/keys?partial=true").body.contains(#""incomplete":[4,9]"#))
            }
            #expect(node.script.withLock { $0.lists.prefix(2).map(\.localOnly) } == [false, true])
        }
    }

    @Test func `a batch supports increments`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: 7))
            let response = try await http.json(
                "POST", "/batch",
                #"{"operations":[{"op":"increment","key":"a"},{"op":"increment","key":"b","by":-2}]}"#)
            #expect(
                response.body.contains(
                    #"{"op":"increment","key":"a","status":200,"value":"7","version":"3.2.17","acks":2,"required":2}"#),
                "\(response.body)")
            #expect(Set(node.operations.map { "\($0)" }).count == 2)
            #expect(node.operations.contains(.increment(.of("b"), by: -2)))
            for wrong in [
                #"{"op":"put","key":"a","value":"1","by":1}"#, #"{"op":"increment","key":"a","value":"1"}"#,
                #"{"op":"increment","key":"a","by":"1"}"#,
            ] {
                let rejected = try await http.json("POST", "/batch", #"{"operations":[\#(wrong)]}"#)
                #expect(rejected.status == 400, "\(wrong)")
            }
        }
    }

    @Test func `a batch returns a result for each operation`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            let response = try await http.json(
                "POST", "/batch",
                #"{"operations":[{"op":"put","key":"a","value":"1"},{"op":"delete","key":"a"},{"op":"put","key":"b","value":"2"}]}"#
            )
            #expect(response.status == 200)
            #expect(
                response.body.contains(#"{"op":"put","key":"a","status":200,"version":"3.2.17","acks":2,"required":2}"#)
            )
            #expect(response.body.contains(#"{"op":"delete","key":"a","status":204"#))
            let onA = node.operations.filter { $0.key == .of("a") }
            #expect(onA == [.put(.of("a"), value: [49], expiresAt: 0, .none), .delete(.of("a"), .none)])
            node.respond(.unknown(acked: 1, required: 2))
            let unknown = try await http.json("POST", "/batch", #"{"operations":[{"op":"delete","key":"a"}]}"#)
            #expect(unknown.body.contains(#""status":504"#))
            #expect(unknown.body.contains(#""outcome":"unknown""#))
        }
    }

    @Test func `a write in a batch can have a condition and an expiry time`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.conditionFailed(current: .two))
            let writes = [
                #"{"op":"put","key":"a","value":"1","if_absent":true,"expires_at":1900000000000}"#,
                #"{"op":"put","key":"a","value":"1","if_version":"3.2.17"}"#,
                #"{"op":"delete","key":"a","if_version":"3.2.17"}"#,
            ]
            let response = try await http.json("POST", "/batch", #"{"operations":[\#(writes.joined(separator: ","))]}"#)
            #expect(response.body.split(separator: #""status":412"#).count == 4)
            for write in writes { #expect(try await http.json("POST", "/txn", #"{"then":[\#(write)]}"#).status == 400) }
            #expect(
                node.operations == [
                    .put(.of("a"), value: [49], expiresAt: 1_900_000_000_000, .absent),
                    .put(.of("a"), value: [49], expiresAt: 0, .version([.one])), .delete(.of("a"), .version([.one])),
                ])
        }
    }

    @Test(arguments: [
        #"{"operations":[{"op":"put","key":"a","value":"","expires_at":1900000000}]}"#,
        #"{"operations":[{"op":"put","key":"a","value":"","expires_at":1900000000000,"ttl":1}]}"#,
        #"{"operations":[{"op":"put","key":"a","value":"","if_absent":true,"if_version":"1.1.1"}]}"#,
        #"{"operations":[{"op":"increment","key":"a","if_version":"1.1.1"}]}"#,
        #"{"operations":[{"op":"delete","key":"a","if_absent":true}]}"#,
        #"{"operations":[{"op":"delete","key":"a","if_version":""}]}"#,
        #"{"operations":[{"op":"put","key":"a"}]}"#, #"{"operations":[{"op":"get","key":""}]}"#, "{}",
        #"{"operations":[{"op":"fly","key":"a"}]}"#, #"{"operations":[{"op":"get","key":"a","value":"x"}]}"#,
        "{\"operations\":[" + (0...1_000).map { _ in #"{"op":"get","key":"a"}"# }.joined(separator: ",") + "]}",
    ])
    func `a malformed batch does nothing`(body: String) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            #expect(try await http.json("POST", "/batch", body).status == 400)
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `replicas are compared with the leader`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            #expect(try await http("GET", "/replicas?key=a").status == 503)
            let (old, new) = (Record.of("a", [1]), Record(key: .of("a"), version: .two, value: [1, 2]))
            node.script.withLock {
                $0.replicas = ReplicasReply(
                    partition: PartitionID(3), leader: "worker1",
                    replicas: [
                        .init(node: "worker1", isLeader: true, state: .ok, record: new),
                        .init(node: "worker2", isLeader: false, state: .ok, record: old),
                        .init(node: "worker3", isLeader: false, state: .unreachable, record: nil),
                    ])
            }
            let response = try await http("GET", "/replicas?key=a")
            #expect(response.status == 200)
            #expect(response.body.contains(#"{"node":"worker1","role":"leader","state":"ok","agrees":true"#))
            #expect(response.body.contains(#"{"node":"worker2","role":"member","state":"ok","agrees":false"#))
            #expect(response.body.contains(#"{"node":"worker3","role":"member","state":"unreachable","agrees":false}"#))
            node.script.withLock {
                $0.replicas.replicas = [.init(node: "worker1", isLeader: true, state: .missing, record: nil)]
            }
            #expect(try await http("GET", "/replicas?key=a").status == 404)
        }
    }

    @Test func `health, readiness and version report the node's state`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            #expect(try await http("GET", "/health").body.contains(#""verdict":"ok""#))
            #expect(try await http("GET", "/version").body == #"{"protocol":1,"version":"0.7.0"}"# + "\n")
            #expect(try await http("GET", "/readyz").status == 200)
            node.script.withLock {
                $0.isReady = false
                $0.reasons = ["the disk is gone"]
            }
            #expect(try await http("GET", "/livez").status == 200)
            #expect(try await http("GET", "/readyz").status == 503)
            let health = try await http("GET", "/health")
            #expect(health.status == 503)
            #expect(health.body.contains("the disk is gone"))
        }
    }

    @Test func `metrics are Prometheus text with a fixed set of labels`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            _ = try await http("GET", "/kv/secret-key")
            // The server counts a request after it has sent the response.
            try await eventually("the request is counted") {
                try await http("GET", "/metrics").body.contains("_seconds_count{route=\"kv\"} 1\n")
            }
            let metrics = try await http("GET", "/metrics")
            #expect(metrics.headers["content-type"]?.hasPrefix("text/plain; version=0.0.4") == true)
            #expect(metrics.body.contains("\nkv_map_epoch 7\n"))
            #expect(metrics.body.contains("# TYPE kv_elections_won_total counter\n"))
            #expect(metrics.body.contains("kv_http_requests_total{route=\"kv\",status=\"4xx\"} 1\n"))
            #expect(metrics.body.contains("kv_http_request_duration_seconds_bucket{route=\"kv\",le=\"+Inf\"} 1\n"))
            #expect(!metrics.body.contains("secret-key"))
        }
    }

    @Test func `the error for an address in use names it`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let second = NodeHTTPServer(
                service: node, host: "127.0.0.1", port: http.port,
                eventLoopGroup: MultiThreadedEventLoopGroup.singleton,
                logger: Logger(label: "test"))
            let error = await #expect(throws: HTTPServerError.self) { try await second.run() }
            #expect(error?.description.hasPrefix("127.0.0.1:\(http.port) is in use") == true)
        }
    }
}
