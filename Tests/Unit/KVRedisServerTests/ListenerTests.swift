import KVOperations
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

@testable import KVRedisExecutor

@Suite struct ListenerTests {
    private static func unfinishedCommand(bytes: Int) -> String {
        "*2\r\n$4\r\nAUTH\r\n$16000\r\n" + String(repeating: "x", count: bytes)
    }

    @Test func `read-only tokens cannot use up all connections`() throws {
        let fixture = try ListenerFixture(maximumConnections: 8)
        defer { fixture.end() }
        let channels = try (0..<8).map { try fixture.connect(to: $0 % 2) }
        func admitted(_ token: String, _ range: Range<Int>) throws -> Int {
            try channels[range].count { try fixture.authenticate($0, as: token) == "+OK\r\n" }
        }
        #expect(try [admitted("reader", 0..<8), admitted("other", 4..<8), admitted("writer", 7..<8)] == [4, 2, 1])
        channels[0].close(promise: nil)
        #expect(try admitted("other", 6..<7) == 1)
    }

    @Test(arguments: ["reader", nil])
    func `full buffers close clients without write permission before a larger writer`(token: String?) throws {
        let fixture = try ListenerFixture(bufferBytes: 40_000)
        defer { fixture.end() }
        let writer = try fixture.connect(as: "writer")
        try fixture.send(Self.unfinishedCommand(bytes: 15_000), to: writer)
        let others = try (0..<10).map { _ in try fixture.connect(as: token) }
        for channel in others { try fixture.send(Self.unfinishedCommand(bytes: 4_000), to: channel) }
        #expect(writer.isActive && others.contains { !$0.isActive })
    }

    @Test(arguments: [0, 1]) func `unauthenticated connections are evicted at the connection limit`(listener: Int)
        throws
    {
        let fixture = try ListenerFixture(maximumConnections: 2)
        defer { fixture.end() }
        let (reader, silent) = (try fixture.connect(as: "reader"), try fixture.connect())
        #expect(try !fixture.connect(to: listener).isActive && silent.isActive)
        fixture.run(for: 1_000)
        #expect(try fixture.connect(as: "writer", to: listener).isActive)
        #expect(reader.isActive && !silent.isActive)
    }

    @Test(arguments: [true, false]) func `a request is not retried after the node reports two leader failures`(
        isLost: Bool
    ) throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        let channel = try fixture.connect(as: "writer")
        try fixture.send("LRANGE list 0 -1\r\n", to: channel)
        for _ in 0..<2 {
            for call in fixture.node.take(polls: false) {
                if isLost { call.onLeaderLoss() }
                call.completion(.unknown)
            }
            fixture.run(for: 50)
        }
        #expect(fixture.node.take(polls: false).count == (isLost ? 0 : 1))
        fixture.run(for: 300)
        #expect(try fixture.send("", to: channel).hasPrefix("-BUSY") == isLost)
    }

    @Test func `an isolated listener stops acting as master and closes subscribed and blocked clients`() throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        let channels = try (0..<3).map { _ in try fixture.connect(as: "writer") }
        try fixture.send("SUBSCRIBE news\r\n", to: channels[1])
        try fixture.send("BRPOP queue 0\r\n", to: channels[2])
        func probe() throws -> [Bool] {
            let checks = [
                ("INFO replication", "role:master"), ("SENTINEL get-master-addr-by-name jobs", "host"),
                ("SENTINEL masters", "\nmaster\r"), ("PING", "+PONG"), ("ROLE", "master"), ("HELLO 2", "master"),
            ]
            return try checks.map { try fixture.send($0 + "\r\n", to: channels[0]).utf8.firstRange(of: $1.utf8) != nil }
        }
        // An election, a start or a slow link: the polls fail, but the node has its links.
        for call in fixture.node.take(polls: true) { call.completion(.rejected(.electing)) }
        fixture.run(for: 1_000)
        #expect(try probe().allSatisfy { $0 } && channels.allSatisfy { $0.isActive })
        fixture.node.isCutOff.store(true, ordering: .relaxed)
        fixture.run(for: 500)
        #expect(try probe().allSatisfy { !$0 })
        #expect(channels.map(\.isActive) == [true, false, false])
        // A relay reaches the leader.
        let news = PollReply(
            session: 1, offset: 0, events: [], listeners: [.init(address: "host:3", isOnLeaderNode: true)])
        for call in fixture.node.take(polls: true) { call.completion(.response(news.encoded)) }
        fixture.run(for: 500)
        #expect(try probe().allSatisfy { $0 })
    }
}
