import HTTPTypes
import HummingbirdCore
import KVController
import KVControllerHTTP
import NIOCore
import NIOPosix
import Synchronization
import Testing

@Suite struct ControllerForwarderTests {
    private struct Crash: Error {}

    private let active = FakeNode("active") { _ in Response(status: .accepted) }

    /// The server believes that the controller is at each of the nodes in turn, and stays with the last.
    private func withForwarder(to nodes: [FakeNode], _ body: (Cluster) async throws -> Void) async throws {
        try await withCluster(nodes: nodes) { cluster in
            cluster.controller.script.withLock { script in script.locations = script.endpoints.map { .at($0.address) } }
            try await body(cluster)
        }
    }

    @Test func `the cluster ID is checked without a health report`() async throws {
        try await withForwarder(to: [active]) { (cluster: Cluster) async throws in
            #expect(try await cluster.request(.put, "/policy", [("KV-Cluster-ID", "8")], body: "body").status == 421)
            #expect(try await cluster.request(.put, "/policy", [("KV-Cluster-ID", "7")], body: "body").status == 202)
        }
        let forwarded = active.seen.withLock { $0.first?.headers[HTTPField.Name("KV-Cluster-ID")!] }
        #expect(forwarded == "7")
    }

    @Test func `a change that a former controller rejects goes to its successor`() async throws {
        let former = FakeNode("former") { _ in Response(status: .misdirectedRequest) }
        try await withForwarder(to: [former, active]) { (cluster: Cluster) async throws in
            let headers = [("Authorization", "Bearer t")]
            #expect(try await cluster.request(.put, "/policy?node=a", headers, body: "body").status == 202)
        }
        let seen = active.seen.withLock { $0 }
        #expect(seen.map(\.body) == ["body"])
        #expect(seen.first?.target == "/policy?node=a")
        #expect(seen.first?.headers[.authorization] == "Bearer t")
    }

    @Test func `probes do not go to the active controller`() async throws {
        try await withForwarder(to: [active]) { (cluster: Cluster) async throws in
            #expect(try await cluster.request(.get, "/map", [("x-kv-probe", "true")]).status == 200)
            #expect(try await cluster.request(.get, "/health", [("x-kv-probe", "true")]).status == 202)
        }
        // The fake is also the only node. Requests for the controller would carry the marker.
        let seen = active.seen.withLock { $0 }
        #expect(seen.map(\.target) == ["/health"])
        let names = seen.flatMap { request in request.headers.map { $0.name.canonicalName } }
        #expect(!names.contains("x-kv-forwarded"))
    }

    @Test func `a change with an unknown outcome is not sent again`() async throws {
        let crashing = FakeNode("crashing") { _ in
            Response(status: .ok, body: ResponseBody(contentLength: 10) { _ in throw Crash() })
        }
        try await withForwarder(to: [crashing, active]) { (cluster: Cluster) async throws in
            #expect(try await cluster.request(.post, "/nodes/a/drain").status == 504)
        }
        #expect(crashing.seen.withLock { $0.count } == 1)
        #expect(active.seen.withLock { $0.isEmpty })
    }

    /// A controller that does not read stands in for a network partition: the rest of the body stays with the sender.
    @Test func `a change that timed out is not delivered later`() async throws {
        let listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_rcvbuf), value: 4_096)
            .serverChannelOption(.autoRead, value: false)
            .bind(host: "127.0.0.1", port: 0) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try NIOAsyncChannel<ByteBuffer, Never>(wrappingChannelSynchronously: channel)
                }
            }
        let address = "127.0.0.1:\(try #require(listener.channel.localAddress?.port))"
        let body = String(repeating: "x", count: 20_000)
        try await withCluster { (cluster: Cluster) async throws in
            cluster.controller.script.withLock { $0.locations = [.at(address)] }
            #expect(try await cluster.request(.put, "/policy", body: body).status == 504)
        }
        try await listener.channel.setOption(.autoRead, value: true).get()
        var received = 0
        await #expect(throws: IOError.self, "the sender has discarded the connection") {
            try await listener.executeThenClose { connections in
                var iterator = connections.makeAsyncIterator()
                try await iterator.next()?.executeThenClose { parts, _ in
                    for try await part in parts { received += part.readableBytes }
                }
            }
        }
        #expect((1..<body.count).contains(received))
    }

    @Test func `a request is forwarded only once`() async throws {
        try await withForwarder(to: [active]) { (cluster: Cluster) async throws in
            #expect(try await cluster.request(.get, "/health", [("x-kv-forwarded", "true")]).status == 421)
        }
        #expect(active.seen.withLock { $0.isEmpty })
    }

    @Test func `only the active controller reports the cluster's metrics`() async throws {
        try await withForwarder(to: [active]) { (cluster: Cluster) async throws in
            let text = try await cluster.request(.get, "/metrics").body
            #expect(text.contains("\nkv_controller_active 0\n"))
            #expect(!text.contains("kv_partitions"))
        }
    }
}
