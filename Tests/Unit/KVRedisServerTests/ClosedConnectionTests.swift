import KVOperations
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

@testable import KVRedisExecutor
@testable import KVRedisServer

@Suite struct ClosedConnectionTests {
    private static func command(_ arguments: [String]) -> String {
        "*\(arguments.count)\r\n" + arguments.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined()
    }

    /// Responds to batches until none is left, and returns their requests.
    private func serve(_ fixture: ListenerFixture) -> [Request] {
        var requests: [Request] = []
        while true {
            fixture.run(for: 5)
            let calls = fixture.node.take(polls: false)
            guard !calls.isEmpty else { return requests }
            for call in calls {
                requests += call.requests
                call.respond("+OK\r\n")
            }
        }
    }

    /// Also lets waiting subscriptions continue.
    private func drain(_ fixture: ListenerFixture) {
        _ = serve(fixture)
        fixture.run(for: 500)
        _ = serve(fixture)
    }

    private func sendAndClose(_ text: String, as token: String = "writer", _ fixture: ListenerFixture) throws {
        let channel = try fixture.connect(as: token)
        try fixture.send(text, to: channel)
        channel.close(promise: nil)
    }

    @Test func `queued writes of closed connections run up to a limit, which is released afterwards`() throws {
        let fixture = try ListenerFixture(bufferBytes: 256 << 20)
        defer { fixture.end() }
        let value = String(repeating: "v", count: 10 << 20)
        for round in 1...2 {
            for key in ["sent", "a", "b", "c", "d"] {
                try sendAndClose(Self.command(["RPUSH", key, value]), fixture)
            }
            try sendAndClose("SET e 1\r\n" + Self.command(["RPUSH", "f", value]), fixture)
            try sendAndClose("SET small 1\r\n", fixture)
            let keys = serve(fixture).flatMap(\.calls).map { String(decoding: $0.arguments[1], as: UTF8.self) }
            #expect(keys == ["sent", "a", "b", "c", "small"])
            #expect(fixture.metrics.notAppliedCommands.load(ordering: .relaxed) == 3 * round)
        }
    }

    @Test func `a closed connection's write over the limit runs if no other write is ahead of it`() throws {
        let fixture = try ListenerFixture(bufferBytes: 256 << 20)
        defer { fixture.end() }
        let channel = try fixture.connect(as: "writer")
        let values = Array(repeating: String(repeating: "v", count: 1 << 20), count: 33)
        // Unlike the fixture's `send`, this does not run the loop, which would start the batch.
        channel.pipeline.fireChannelRead(ByteBuffer(string: Self.command(["RPUSH", "list"] + values)))
        channel.pipeline.fireChannelReadComplete()
        #expect(fixture.node.take(polls: false).isEmpty)
        channel.close(promise: nil)
        #expect(serve(fixture).flatMap(\.calls).map(\.arguments.count) == [35])
    }

    @Test(arguments: ["", "UNSUBSCRIBE\r\n"])
    func `a subscription backlog from closed connections delays new subscriptions in its quota`(ending: String) throws {
        let fixture = try ListenerFixture(bufferBytes: 256 << 20)
        defer { fixture.end() }
        let padding = String(repeating: "c", count: 1_000)
        let pipeline = Self.command(["SUBSCRIBE"] + (0..<900).map { "\($0)\(padding)" }) + ending
        for _ in 0..<20 { try sendAndClose(pipeline, as: "reader", fixture) }
        let (reader, writer) = (try fixture.connect(as: "reader"), try fixture.connect(as: "writer"))
        #expect(try fixture.send("PING\r\nsubscribe news\r\nPING\r\n", to: reader) == "+PONG\r\n")
        #expect(try fixture.send("SUBSCRIBE news\r\n", to: writer) == "")
        _ = serve(fixture)
        let confirmation = "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n"
        #expect(try fixture.send("", to: writer) == confirmation)
        #expect(try fixture.send("", to: reader) == "")
        drain(fixture)
        #expect(try fixture.send("", to: reader) == confirmation + "*2\r\n$4\r\npong\r\n$0\r\n\r\n")
    }

    @Test func `a pending subscription counts as buffer memory and is dropped when its connection closes`() throws {
        let fixture = try ListenerFixture(bufferBytes: 256 << 20)
        defer { fixture.end() }
        let padding = String(repeating: "c", count: 1_000)
        try sendAndClose(Self.command(["SUBSCRIBE"] + (0..<31_000).map { "\($0)\(padding)" }), fixture)
        let channel = try fixture.connect(as: "writer")
        try fixture.send(Self.command(["PSUBSCRIBE"] + (0..<1_000).map { "\($0)\(padding.prefix(200))" }), to: channel)
        #expect(fixture.metrics.bufferBytes.load(ordering: .relaxed) > 200_000)
        channel.close(promise: nil)
        #expect(fixture.metrics.bufferBytes.load(ordering: .relaxed) == 0)
        _ = serve(fixture)
        fixture.run(for: 500)
        #expect(serve(fixture).isEmpty)
    }

    @Test func `subscription changes do not pile up while the leader is unavailable`() throws {
        let fixture = try ListenerFixture(bufferBytes: 256 << 20)
        defer { fixture.end() }
        let padding = String(repeating: "c", count: 1_000)
        try sendAndClose(Self.command(["SUBSCRIBE"] + (0..<31_000).map { "\($0)\(padding)" }), fixture)
        for _ in 0..<5 {
            for call in fixture.node.take(polls: false) { call.completion(.rejected(.electing)) }
            fixture.run(for: 500)
        }
        let channel = try fixture.connect(as: "reader")
        try fixture.send("SUBSCRIBE news\r\n", to: channel)
        fixture.run(for: 29_000)
        #expect(try fixture.send("", to: channel) == "")
        fixture.run(for: 1_500)
        #expect(try fixture.send("", to: channel).hasPrefix("-ERR more than 33554432 bytes"))
        let news = PollReply(session: 1, offset: 0, events: [], listeners: [])
        for call in fixture.node.take(polls: true) { call.completion(.response(news.encoded)) }
        _ = serve(fixture)
        try fixture.send("SUBSCRIBE news\r\n", to: channel)
        _ = serve(fixture)
        #expect(try fixture.send("", to: channel).hasPrefix("*3\r\n$9\r\nsubscribe"))
    }

    @Test func `subscription changes stay in the backlog while they are retried`() throws {
        let fixture = try ListenerFixture(bufferBytes: 256 << 20)
        defer { fixture.end() }
        func responsePoll() {
            fixture.run(for: 5)
            let polls = fixture.node.take(polls: true)
            #expect(!polls.isEmpty)
            let news = PollReply(session: 1, offset: 0, events: [], listeners: [])
            for call in polls { call.completion(.response(news.encoded)) }
            fixture.run(for: 5)
        }
        responsePoll()
        let padding = String(repeating: "c", count: 1_000)
        try sendAndClose(Self.command(["SUBSCRIBE"] + (0..<31_000).map { "\($0)\(padding)" }), fixture)
        let channel = try fixture.connect(as: "reader")
        for _ in 0..<2 {
            for _ in 0..<5 {
                for call in fixture.node.take(polls: false) { call.completion(.rejected(.overloaded)) }
                fixture.run(for: 500)
            }
            responsePoll()
            try fixture.send("SUBSCRIBE news\r\n", to: channel)
            fixture.run(for: 30_500)
            #expect(try fixture.send("", to: channel).hasPrefix("-ERR more than 33554432 bytes"))
        }
        _ = serve(fixture)
        try fixture.send("SUBSCRIBE news\r\n", to: channel)
        _ = serve(fixture)
        #expect(try fixture.send("", to: channel).hasPrefix("*3\r\n$9\r\nsubscribe"))
    }

    @Test func `an UNSUBSCRIBE behind an unfinished command still reaches the leader`() throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        let channel = try fixture.connect(as: "writer")
        try fixture.send("HELLO 3\r\nSUBSCRIBE news\r\n", to: channel)
        _ = serve(fixture)
        try fixture.send("SET key 1\r\nUNSUBSCRIBE news\r\n", to: channel)
        channel.close(promise: nil)
        var counts: [Int] = []
        for case .subscribe(let changes) in serve(fixture).map(\.body) { counts += changes.map(\.clients) }
        #expect(counts == [0])
    }
}
