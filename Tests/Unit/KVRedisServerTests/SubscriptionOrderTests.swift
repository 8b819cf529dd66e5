import KVOperations
import KVRedisCommands
import NIOEmbedded
import Testing

@testable import KVRedisExecutor

@Suite struct SubscriptionOrderTests {
    private static func names(_ calls: [ListenerFixture.Gateway.Call]) -> [String] {
        calls.flatMap(\.requests).map { request in
            guard case .subscribe(let changes) = request.body else { return request.calls[0].command.name }
            return changes.map(\.topic.name.text).joined(separator: "+")
        }
    }

    /// Responds to the batches in flight, and returns their commands and topics.
    private func respond(_ fixture: ListenerFixture) -> [String] {
        let calls = fixture.node.take(polls: false)
        for call in calls { call.respond(":1\r\n") }
        fixture.run(for: 0)
        return Self.names(calls)
    }

    @Test func `a write waits for earlier subscriptions, but not for later ones`() throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        let (subscriber, publisher) = (try fixture.connect(as: "writer"), try fixture.connect(as: "writer"))
        try fixture.send("SUBSCRIBE user\r\n", to: subscriber)
        try fixture.send("SUBSCRIBE room\r\n", to: subscriber)
        try fixture.send("PUBLISH room hello\r\n", to: publisher)
        #expect(respond(fixture) == ["user"])
        #expect(try fixture.send("SUBSCRIBE late\r\n", to: subscriber).hasSuffix("user\r\n:1\r\n"))
        #expect(respond(fixture) == ["room"])
        #expect(respond(fixture).sorted() == ["late", "publish"])
    }

    @Test func `a blocking pop waits for earlier subscriptions too`() throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        try fixture.send("SUBSCRIBE events\r\n", to: fixture.connect(as: "writer"))
        try fixture.send("BLPOP jobs 0\r\n", to: fixture.connect(as: "writer"))
        #expect([respond(fixture), respond(fixture)] == [["events"], ["blpop"]])
    }

    @Test func `a subscription does not overtake an earlier command of its connection`() throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        try fixture.send("PUBLISH a early\r\nSUBSCRIBE a\r\nSUBSCRIBE b\r\n", to: fixture.connect(as: "writer"))
        #expect([respond(fixture), respond(fixture)] == [["publish"], ["a", "b"]])
    }

    @Test(arguments: [("__keyevent@0__:set", false), ("news", true)])
    func `a subscription to events that the leader never gets closes its connection`(channel: String, stays: Bool)
        throws
    {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        let subscriber = try fixture.connect(as: "writer")
        try fixture.send("SUBSCRIBE \(channel)\r\n", to: subscriber)
        for _ in 0..<200 {
            for call in fixture.node.take(polls: false) { call.completion(.rejected(.electing)) }
            fixture.run(for: 10)
        }
        #expect(subscriber.isActive == stays)
    }

    @Test(arguments: [("writer", 500), ("reader", 0)])
    func `an unacknowledged subscription delays writes for a limited time`(token: String, delay: Int64) throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        try fixture.send("SUBSCRIBE room\r\n", to: fixture.connect(as: token))
        try fixture.send("SET k v\r\n", to: fixture.connect(as: "writer"))
        for _ in 0..<delay / 10 {
            #expect(!Self.names(fixture.node.take(polls: false)).contains("set"))
            fixture.run(for: 10)
        }
        #expect(Self.names(fixture.node.take(polls: false)).contains("set"))
    }
}
