import KVProtocols
import KVReplication
import KVTransport
import KVPeers
import NIOCore
import NIOPosix
import Testing

@Suite(.timeLimit(.minutes(1))) struct PeerGreetingTests {
    /// The position of the kind of the first frame, which follows its checksum frame.
    private let kindOffset = 17

    /// Starts node 2, which knows node 1 with incarnation 1 and boot 5. Sends it a greeting, and checks that it is
    /// rejected for `reason`.
    private func expectRejection(of greeting: ByteBuffer, reason: String) async throws {
        try await withGroup { group in
            let node = TestNode(2, group: group)
            node.network.update(peers: [TestNode.unreachable(1, boot: 5)])
            let port = try await node.network.start()
            let response = try await BareConnection.open(port: port, group: group).exchange([greeting])
            #expect(response.count > kindOffset + 1 && response[kindOffset] == 3)
            #expect(String(decoding: response.dropFirst(5), as: UTF8.self).contains(reason))
            await node.log.rejected(reason)
            #expect(node.network.counters.rejected == 1)
            await node.network.shutdown()
        }
    }

    @Test func `a peer from another cluster is rejected`() async throws {
        try await expectRejection(of: hello(from: 1, to: 2, cluster: 8, boot: 5), reason: "another cluster")
    }

    @Test func `a peer with another incarnation is rejected`() async throws {
        try await expectRejection(
            of: hello(from: 1, to: 2, incarnation: 2, boot: 5), reason: "a different data directory")
    }

    @Test func `a boot counter lower than the one in the peer list is rejected`() async throws {
        try await expectRejection(of: hello(from: 1, to: 2, boot: 4), reason: "rolled back")
    }

    @Test func `an unknown node is rejected`() async throws {
        try await expectRejection(of: hello(from: 9, to: 2, boot: 5), reason: "not in this node's cluster map")
    }

    @Test func `a greeting addressed to another node is rejected`() async throws {
        try await expectRejection(of: hello(from: 1, to: 3, boot: 5), reason: "expected node 3")
    }

    @Test(arguments: [5, 10, ClusterLevel.newest + 1]) func `a level that this binary does not support is rejected`(
        level: Int
    ) async throws {
        try await expectRejection(
            of: hello(from: 1, to: 2, boot: 5, version: UInt16(level)),
            reason: "level \(level) is not supported")
    }

    @Test func `a boot counter lower than that of an earlier connection is rejected`() async throws {
        try await withGroup { group in
            let node = TestNode(2, group: group)
            node.network.update(peers: [TestNode.unreachable(1)])
            let port = try await node.network.start()
            let newer = try await BareConnection.open(port: port, group: group)
            try await newer.channel.executeThenClose { inbound, outbound in
                try await outbound.write(hello(from: 1, to: 2, boot: 6))
                var parts = inbound.makeAsyncIterator()
                #expect(try await parts.next() != nil)
            }
            let response = try await BareConnection.open(port: port, group: group).exchange([
                hello(from: 1, to: 2, boot: 5)
            ])
            #expect(response.count > kindOffset + 1 && response[kindOffset] == 3)
            await node.log.rejected("rolled back")
            await node.network.shutdown()
        }
    }

    @Test func `a rejected peer connects once the delayed cluster map arrives`() async throws {
        try await withGroup { group in
            let first = TestNode(1, group: group)
            let second = TestNode(2, group: group)
            let secondPort = try await second.network.start()
            first.network.update(peers: [second.address(port: secondPort)])
            let firstPort = try await first.network.start()
            await first.log.rejected("not in this node's cluster map")
            await second.log.rejected("not in this node's cluster map")
            second.network.update(peers: [first.address(port: firstPort)])
            await first.log.connections(to: 2)
            await second.log.connections(to: 1)
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    @Test func `a connection fails if the address belongs to a different node`() async throws {
        try await withGroup { group in
            let first = TestNode(1, group: group)
            let other = TestNode(3, group: group)
            let port = try await other.network.start()
            first.network.update(peers: [TestNode(2, group: group).address(port: port)])
            _ = try await first.network.start()
            await first.log.rejected("expected node 2")
            #expect(first.network.connected.isEmpty)
            await first.network.shutdown()
            await other.network.shutdown()
        }
    }

    @Test func `frames of a replaced connection are dropped`() async throws {
        try await withGroup { group in
            let node = TestNode(2, group: group)
            node.network.update(peers: [TestNode.unreachable(1)])
            let port = try await node.network.start()
            let older = try await BareConnection.open(port: port, group: group)
            let newer = try await BareConnection.open(port: port, group: group)
            try await newer.channel.executeThenClose { newIn, newOut in
                try await older.channel.executeThenClose { oldIn, oldOut in
                    var oldParts = oldIn.makeAsyncIterator()
                    try await oldOut.write(hello(from: 1, to: 2, generation: 1))
                    try await oldOut.write(frame([confirm(1)]))
                    _ = try await oldParts.next()
                    _ = await node.log.messages(1)
                    try await newOut.write(hello(from: 1, to: 2, generation: 2))
                    try await newOut.write(frame([confirm(2)]))
                    _ = await node.log.messages(2)
                    // The node has closed the old connection, so anything written to it is lost.
                    do {
                        try await oldOut.write(frame([confirm(3)]))
                        while try await oldParts.next() != nil {}
                    } catch {}
                }
                try await newOut.write(frame([confirm(4)]))
                #expect(rounds(await node.log.messages(3)) == [1, 2, 4])
                // The older of two connections must not replace the newer one.
                let response = try await BareConnection.open(port: port, group: group).exchange([
                    hello(from: 1, to: 2, generation: 1), frame([confirm(5)]),
                ])
                #expect(response.isEmpty || response[kindOffset] == 3)
                try await newOut.write(frame([confirm(6)]))
                #expect(rounds(await node.log.messages(4)) == [1, 2, 4, 6])
            }
            await node.network.shutdown()
        }
    }

    @Test func `a clone with the same boot counter on the same host does not take over the link`() async throws {
        try await withGroup { group in
            let (original, node) = (TestNode(1, group: group), TestNode(2, group: group))
            let (_, port) = try await connect(original, node)
            let response = try await BareConnection.open(port: port, group: group).exchange([
                hello(from: 1, to: 2, generation: .max), frame([confirm(1)]),
            ])
            #expect(response.isEmpty || response[kindOffset] == 3)
            await node.log.rejected("copy of its data directory")
            original.send([2], to: 2)
            #expect(rounds(await node.log.messages(1)) == [2])
            await original.network.shutdown()
            await node.network.shutdown()
        }
    }

    @Test func `a silent peer is reported and its connections are closed`() async throws {
        try await withGroup { group in
            var settings = PeerNetworkSettings()
            settings.readTimeout = .milliseconds(200)
            settings.ping = .milliseconds(40)
            // This node is slow to send anything, so its pings come too late for its peer.
            var slow = PeerNetworkSettings()
            slow.ping = .seconds(60)
            slow.readTimeout = .seconds(60)
            let first = TestNode(1, settings: settings, group: group)
            let second = TestNode(2, settings: slow, group: group)
            _ = try await connect(first, second)
            await first.log.disconnections(from: 2)
            await second.log.disconnections(from: 1)
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    @Test func `pings keep an idle connection open`() async throws {
        try await withGroup { group in
            var settings = PeerNetworkSettings()
            settings.readTimeout = .milliseconds(400)
            settings.ping = .milliseconds(50)
            let first = TestNode(1, settings: settings, group: group)
            let second = TestNode(2, settings: settings, group: group)
            let (_, port) = try await connect(first, second)
            // A connection that never identifies itself is closed after the silence timeout. By then the other
            // connections have been idle as long.
            for _ in 0..<3 { _ = try await BareConnection.open(port: port, group: group).exchange([]) }
            #expect(first.network.connected == [NodeID(2)])
            #expect(first.log.events.count == 1)
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    @Test func `garbage input closes only the connection that sent it`() async throws {
        try await withGroup { group in
            let first = TestNode(1, group: group)
            let second = TestNode(2, group: group)
            let (_, port) = try await connect(first, second)
            var random = RandomMessages(seed: 11)
            for text in ["GET / HTTP/1.1\r\n\r\n", "\u{1}\0\0\0x", "\u{5}\0\0\0\u{5}aaaa"] {
                let response = try await BareConnection.open(port: port, group: group).exchange([
                    ByteBuffer(string: text)
                ]
                )
                #expect(response.isEmpty)
            }
            for _ in 0..<20 {
                let bytes = [9, 0, 0, 0, UInt8(random.number(below: 8))] + random.bytes(60) + [0, 0, 0, 0, 0, 0, 0, 0]
                _ = try await BareConnection.open(port: port, group: group).exchange([ByteBuffer(bytes: bytes)])
            }
            #expect(second.network.counters.malformed == 23)
            first.send([1], to: 2)
            #expect(rounds(await second.log.messages(1)) == [1])
            // The node may have been rejected before its peer knew it. Nothing has happened since they connected.
            #expect(first.log.events.count { if case .rejected = $0 { false } else { true } } == 1)
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    @Test func `a huge length is rejected immediately, before and after the greeting`() async throws {
        try await withGroup { group in
            let node = TestNode(2, group: group)
            node.network.update(peers: [TestNode.unreachable(1)])
            let port = try await node.network.start()
            let before = ByteBuffer(bytes: [0, 0, 16, 0])
            #expect(try await BareConnection.open(port: port, group: group).exchange([before]).isEmpty)
            let after = ByteBuffer(bytes: [1, 0, 0, 5])
            let response = try await BareConnection.open(port: port, group: group).exchange([
                hello(from: 1, to: 2), after,
            ])
            #expect(response.isEmpty || response[kindOffset] == 2)
            #expect(node.network.counters.malformed == 2)
            await node.network.shutdown()
        }
    }

    @Test func `unidentified connections beyond the limit are closed`() async throws {
        try await withGroup { group in
            var settings = PeerNetworkSettings()
            settings.maximumUnidentified = 2
            settings.readTimeout = .seconds(30)
            let node = TestNode(2, settings: settings, group: group)
            let port = try await node.network.start()
            let silent = [
                try await BareConnection.open(port: port, group: group),
                try await BareConnection.open(port: port, group: group),
            ]
            #expect(try await BareConnection.open(port: port, group: group).exchange([]).isEmpty)
            await node.network.shutdown()
            for connection in silent { #expect(try await connection.exchange([]).isEmpty) }
        }
    }
}
