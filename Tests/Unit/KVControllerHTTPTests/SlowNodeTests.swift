import NIOCore
import AsyncHTTPClient
import HTTPTypes
import HummingbirdCore
import KVHTTP
import NIOHTTP1
import NIOPosix
import Synchronization
import Testing

/// Nodes that hang or are at a limit. They should affect the controller's clients as little as possible.
@Suite(.timeLimit(.minutes(1))) struct SlowNodeTests {
    /// Accepts requests and never responds.
    private static func hanging(_ name: String) -> FakeNode {
        FakeNode(name) { _ in
            try await Task.sleep(for: .seconds(3_600))
            throw CancellationError()
        }
    }

    private static func responding(_ name: String) -> FakeNode {
        FakeNode(name) { _ in Response(status: .ok, headers: [.kvServedBy: name]) }
    }

    private static func full(_ name: String) -> FakeNode {
        FakeNode(name) { _ in throw Problem.serviceUnavailable("too_many_streams", "128 streams are open") }
    }

    private static let reads: [(String, HTTPMethodName, String?)] = [
        ("/kv/a", .get, nil), ("/kv/a", .head, nil),
        ("/txn", .post, #"{"then":[{"op":"get","key":"{a}1"}],"else":[{"op":"get","key":"{a}2"}]}"#),
        ("/batch", .post, #"{"operations":[{"op":"get","key":"a"},{"op":"get","key":"b"}]}"#),
    ]

    @Test(arguments: SlowNodeTests.reads)
    func `a read that hangs is retried on another node`(
        target: String, method: HTTPMethodName, body: String?
    ) async throws {
        let (hanging, responding) = (SlowNodeTests.hanging("worker1"), SlowNodeTests.responding("worker2"))
        try await withCluster(nodes: [hanging, responding]) { (cluster: Cluster) async throws in
            for _ in 0..<4 {
                let response = try await cluster.request(method, target, body: body)
                #expect(response.status == 200 && response.headers["kv-served-by"] == "worker2")
            }
            // Writes avoid the node from then on.
            for _ in 0..<4 { #expect(try await cluster.request(.put, "/kv/a", body: "v").status == 200) }
            #expect(hanging.seen.withLock { $0.count } == 1, "it was asked again although others answer")
        }
    }

    @Test func `a write that hangs is sent once, and its outcome is unknown`() async throws {
        let (hanging, responding) = (SlowNodeTests.hanging("worker1"), SlowNodeTests.responding("worker2"))
        try await withCluster(nodes: [hanging, responding]) { (cluster: Cluster) async throws in
            let response = try await cluster.request(.put, "/kv/a?timeout=1", body: "v")
            #expect(response.status == 504 && response.body.contains(#""outcome":"unknown""#), "\(response)")
            #expect(hanging.seen.withLock { $0.count } == 1)
            #expect(responding.seen.withLock { $0.isEmpty })
        }
    }

    @Test func `a read without a response is a timeout, not an unknown outcome`() async throws {
        try await withCluster(nodes: [SlowNodeTests.hanging("worker1")]) { (cluster: Cluster) async throws in
            let response = try await cluster.request(.get, "/kv/a?timeout=1")
            #expect(response.status == 503 && response.body.contains(#""code":"timeout""#), "\(response)")
            #expect(!response.body.contains("unknown"))
        }
    }

    @Test func `a watch goes to another node if one is at its stream limit`() async throws {
        let nodes = [SlowNodeTests.full("worker1"), SlowNodeTests.responding("worker2")]
        try await withCluster(nodes: nodes) { (cluster: Cluster) async throws in
            for _ in 0..<4 { #expect(try await cluster.request(.get, "/watch").status == 200) }
        }
    }

    @Test func `the client gets 503 if all nodes are at their stream limit`() async throws {
        let nodes = [SlowNodeTests.full("worker1"), SlowNodeTests.full("worker2")]
        try await withCluster(nodes: nodes) { (cluster: Cluster) async throws in
            let response = try await cluster.request(.get, "/watch")
            #expect(response.status == 503 && response.body.contains("too_many_streams"), "\(response)")
        }
    }

    /// Every stream keeps a connection to a node.
    @Test func `open streams do not starve other requests of connections`() async throws {
        let node = FakeNode("worker1") { seen in
            guard seen.target == "/watch" else { return Response(status: .ok) }
            return Response(
                status: .ok,
                body: ResponseBody { writer in
                    try await writer.write(ByteBuffer(string: "event: heartbeat\n\n"))
                    try await Task.sleep(for: .seconds(3_600))
                })
        }
        var configuration = HTTPClient.Configuration()
        configuration.connectionPool.concurrentHTTP1ConnectionsPerHostSoftLimit = 1_000
        let client = HTTPClient(eventLoopGroup: MultiThreadedEventLoopGroup.singleton, configuration: configuration)
        try await withCluster(nodes: [node]) { (cluster: Cluster) async throws in
            var streams: [HTTPClientResponse] = []
            for _ in 0..<EventStreams.maximumStreams {
                let request = HTTPClientRequest(url: "http://127.0.0.1:\(cluster.port)/watch")
                streams.append(try await client.execute(request, timeout: .seconds(30)))
            }
            #expect(streams.allSatisfy { $0.status == .ok })
            #expect(try await cluster.request(.get, "/kv/a").status == 200)
            let oneMore = try await cluster.request(.get, "/watch")
            #expect(oneMore.status == 503 && oneMore.body.contains("too_many_streams"), "\(oneMore)")
        }
        try await client.shutdown()
    }
}
