import KVClient
import Testing

@testable import kv

@Suite struct FailoverTests {
    typealias Reply = FakeServer.Reply

    private func client(_ servers: FakeServer..., to destination: SeedPolicy.Destination = .anyServer)
        throws -> StoreClient
    {
        try StoreClient(servers.map { $0.endpoint() }, to: destination)
    }

    private func failure(_ client: @autoclosure () throws -> StoreClient) async -> CommandFailure? {
        await #expect(throws: CommandFailure.self) { try await client().request(.post, "/kv/k") }
    }

    @Test(arguments: [Reply.hang, .disconnect, .json("<html>")])
    func `a write skips an endpoint that fails its probe`(health: Reply) async throws {
        let (bad, good) = try await (FakeServer(health: health), FakeServer())
        _ = try await client(bad, good).request(.post, "/kv/k")
        #expect(bad.requests == [])
        #expect(good.requests == ["POST /kv/k"])
    }

    @Test(arguments: [
        (Reply.disconnect, 1, CommandFailure.Code.outcomeUnknown), (.json("<html>", status: 502), 1, .outcomeUnknown),
        (.problem(503, "no_quorum", outcome: "unknown"), 1, .outcomeUnknown), (.problem(503, "other"), 1, .error),
        (.problem(412, "condition_failed", outcome: "not_applied"), 1, .preconditionFailed),
        (.problem(503, "no_quorum", outcome: "not_applied"), 2, .noQuorum),
    ])
    func `a write is resent only if it had no effect`(reply: Reply, sent: Int, code: CommandFailure.Code) async throws {
        let (first, second) = try await (FakeServer(reply), FakeServer(reply))
        #expect(await failure(try client(first, second))?.code == code)
        #expect(first.requests.count + second.requests.count == sent)
    }

    @Test(arguments: [Reply.hang, .disconnect, .problem(503, "no_quorum")])
    func `a read fails over after the probe, and later requests follow it`(reply: Reply) async throws {
        let (bad, good) = try await (FakeServer(reply), FakeServer(.json("42")))
        let client = try client(bad, good)
        #expect(try await client.fetchDocument("/keys", as: Int.self) == 42)
        _ = try await client.request(.post, "/kv/k")
        #expect(good.requests == ["GET /keys", "POST /kv/k"])
        #expect(!bad.requests.contains("POST /kv/k"))
    }

    @Test(arguments: ["no_controller", "left_behind"])
    func `a port without a controller is used only if no other has one`(code: String) async throws {
        let health = Reply.json(#"{"cluster":"demo","reason_codes":["\#(code)"]}"#)
        let (first, second) = try await (FakeServer(health: health), FakeServer(health: health))
        let working = try await FakeServer(health: .json(#"{"cluster":"demo","reason_codes":["node_down"]}"#))
        #expect(
            try await client(first, second, working, to: .controller).currentEndpoint().url == working.endpoint().url)
        #expect(try await client(second, first, to: .controller).currentEndpoint().url == second.endpoint().url)
    }

    @Test func `a typed call names the chosen node, and is sent once to a single endpoint`() async throws {
        let server = try await FakeServer(.problem(503, "no_quorum", outcome: "not_applied"))
        let client = try StoreClient([server.endpoint()], to: .node("w1"), serverTimeout: .milliseconds(70))
        let error = try #require(await #expect(throws: StoreError.self) { try await client.delete("k") })
        #expect(CommandFailure(error).code == .noQuorum)
        #expect(server.requests == ["DELETE /kv/k?node=w1&timeout=70"])
    }

    @Test func `the error names every endpoint`() async throws {
        let (first, second) = try await (FakeServer(health: .disconnect), FakeServer(health: .disconnect))
        let failure = try #require(await failure(try client(first, second)))
        #expect(failure.code == .error)
        #expect(failure.message.contains(first.url) && failure.message.contains(second.url))
    }

    @Test func `a watch resumes at another endpoint`() async throws {
        let (bad, good) = try await (FakeServer(.disconnect), FakeServer(.event))
        let client = try client(bad, good)
        var events = try await client.events("/watch", after: "6")
        let event = try await events.next()
        #expect(event?.id == "7")
        #expect(good.requests == ["GET /watch 6"] && bad.requests.count <= 1)
    }

    @Test(arguments: [SeedPolicy.Destination.controller, .node("w2")], ["a1", "b2"])
    func `only a controller of the node's own cluster is used`(destination: SeedPolicy.Destination, id: String)
        async throws
    {
        let controller = try await FakeServer(health: .json(#"{"cluster":"demo","cluster_id":"\#(id)"}"#))
        let node = try await FakeServer(health: .node(controller: controller.url))
        if id == "a1" {
            _ = try await client(node, to: destination).request(.post, "/kv/k")
            #expect(controller.requests == ["POST /kv/k"])
        } else {
            #expect(await failure(try client(node, to: destination))?.message.contains("another cluster") == true)
            #expect(controller.requests == [])
        }
        #expect(node.requests == [])
    }

    @Test func `a missing or unreachable controller is reported`() async throws {
        let down = try await FakeServer(health: .disconnect)
        let (old, node) = try await (FakeServer(), FakeServer(health: .node(controller: down.url)))
        #expect(await failure(try client(old, to: .controller))?.message.contains("does not report") == true)
        #expect(
            await failure(try client(node, to: .controller))?.message.contains("no response from \(down.url)") == true)
        #expect(old.requests + node.requests == [])
    }

    @Test func `a token is not sent to a discovered controller in clear text`() async throws {
        let controller = try await FakeServer()
        // This spelling reaches the fake controller, but is not recognized as loopback.
        let node = try await FakeServer(health: .node(controller: controller.url.replacing("127.0.0.1", with: "127.1")))
        let client = try StoreClient([node.endpoint(access: try Access(token: "secret"))], to: .controller)
        #expect(await failure(client)?.message.contains("in clear text") == true)
        #expect(controller.requests + node.requests == [])
    }

    @Test func `default endpoints must be nodes of the default controller`() async throws {
        let (down, other) = try await (FakeServer(health: .disconnect), FakeServer(health: .controller))
        let stranger = try await FakeServer(health: .node(controller: other.url))
        let node = try await FakeServer(health: .node(controller: down.url))
        let servers = [down, other, stranger, node]
        let client = try StoreClient(
            servers.map { $0.endpoint() }, acceptsGuess: DefaultCluster(down.endpoint()).contains)
        _ = try await client.request(.post, "/kv/k")
        #expect(servers.map(\.requests.count) == [0, 0, 0, 1])
    }

    @Test(arguments: [Reply.problem(404, "not_found"), .json(#"{"key":"health","value":"v"}"#)])
    func `a path is accepted for a proxy but not inside the key space`(health: Reply) async throws {
        let (server, proxy) = try await (FakeServer(health: health), FakeServer())
        let failure = await failure(try StoreClient([server.endpoint(path: "/kv")], to: .anyServer))
        #expect(failure?.code == .error && server.requests == [])
        _ = try await StoreClient([proxy.endpoint(path: "/kv")], to: .anyServer).request(.post, "/kv/k")
        #expect(proxy.requests == ["POST /kv/kv/k"])
    }
}
