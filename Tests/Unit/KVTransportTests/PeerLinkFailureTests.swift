import KVProtocols
import KVTestSupport
import KVTransport
import KVPeers
import NIOCore
import NIOPosix
import Testing

/// Missing links are named with their cause, and logged once.
@Suite(.timeLimit(.minutes(1))) struct PeerLinkFailureTests {
    private static var settings: PeerNetworkSettings {
        var settings = PeerNetworkSettings()
        settings.linkTimeout = .milliseconds(100)
        return settings
    }

    @Test func `an unreachable peer is reported with its address until it reconnects`() async throws {
        try await withGroup { group in
            let logs = LogLines()
            let first = TestNode(1, settings: Self.settings, logs: logs, group: group)
            let second = TestNode(2, group: group)
            let port = try await first.network.start()
            #expect(first.network.failures.isEmpty)
            first.network.update(peers: [TestNode.unreachable(2)])
            try await eventually { first.network.failures.first?.isLasting == true }
            let trouble = try #require(first.network.failures.first)
            #expect(trouble.kind == .unreachable && trouble.cause == "connection refused")
            #expect("\(trouble.peer)" == "node2 at 127.0.0.1:1")
            let secondPort = try await second.network.start()
            second.network.update(peers: [first.address(port: port)])
            first.network.update(peers: [second.address(port: secondPort)])
            await first.log.connections(to: 2)
            #expect(first.network.failures.isEmpty)
            try await eventually { logs.lines.contains { $0.hasPrefix("notice peer reconnected") } }
            #expect(logs.lines.count { $0.hasPrefix("warning peer unreachable") } == 1)
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    @Test func `a peer that does not know this node yet causes no advice about firewalls`() async throws {
        try await withGroup { group in
            let (logs, second) = (LogLines(), TestNode(2, group: group))
            var settings = Self.settings
            settings.linkTimeout = .seconds(1)
            let first = TestNode(1, settings: settings, logs: logs, group: group)
            _ = try await first.network.start()
            first.network.update(peers: [second.address(port: try await second.network.start())])
            try await eventually { logs.lines.contains { $0.hasPrefix("notice peer does not accept this node yet") } }
            #expect(!logs.lines.contains { $0.hasPrefix("warning") })
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    /// The port of the first node is closed for the second one, and not the other way round.
    @Test func `a reachable peer that does not connect back is distinguished from an unreachable one`() async throws {
        try await withGroup { group in
            let first = TestNode(1, settings: Self.settings, group: group)
            let second = TestNode(2, settings: Self.settings, group: group)
            _ = try await first.network.start()
            let port = try await second.network.start()
            second.network.update(peers: [TestNode.unreachable(1)])
            first.network.update(peers: [second.address(port: port)])
            try await eventually { first.network.failures.first?.kind == .noInbound }
            try await eventually { second.network.failures.first?.isLasting == true }
            #expect(second.network.failures.first?.kind == .unreachable)
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }
}
