import KVProtocols
import KVTestSupport
import KVTransport
import KVPeers
import NIOCore
import NIOPosix
import Testing

/// Peers are found although name lookups are slow, fail or resolve to another address.
@Suite(.timeLimit(.minutes(1))) struct PeerResolverTests {
    @Test func `a hanging name lookup runs only once and does not delay other peers`() async throws {
        try await withGroup { group in
            let names = TestNames(["gone": .hangs, "two": .at("127.0.0.1")])
            let first = TestNode(1, names: names, group: group)
            let second = TestNode(2, group: group)
            let ports = (try await first.network.start(), try await second.network.start())
            second.network.update(peers: [first.address(port: ports.0)])
            let gone = (3...9).map { number in
                PeerAddress(node: NodeID(number), name: "gone\(number)", host: "gone", port: 9, incarnation: 1, boot: 1)
            }
            first.network.update(peers: gone)
            try await eventually { names.count("gone") == 1 }
            first.network.update(peers: gone + [second.address("two", port: ports.1)])
            await first.log.connections(to: 2)
            #expect(names.count("gone") == 1)
            names["gone"] = .unknown
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    @Test(arguments: [TestNames.Entry.unknown, .hangs])
    func `a peer is reached at its last known address while its name cannot be resolved`(_ trouble: TestNames.Entry)
        async throws
    {
        try await withGroup { group in
            let names = TestNames(["two": .at("127.0.0.1")])
            let first = TestNode(1, names: names, group: group)
            let second = TestNode(2, group: group)
            let ports = (try await first.network.start(), try await second.network.start())
            second.network.update(peers: [first.address(port: ports.0)])
            first.network.update(peers: [second.address("two", port: ports.1)])
            await first.log.connections(to: 2)
            names["two"] = trouble
            await second.network.shutdown()
            await first.log.disconnections(from: 2)
            let again = TestNode(2, boot: 2, port: ports.1, group: group)
            again.network.update(peers: [first.address(port: ports.0)])
            _ = try await again.network.start()
            await first.log.connections(2, to: 2)
            names["two"] = .unknown
            await first.network.shutdown()
            await again.network.shutdown()
        }
    }

    @Test func `a peer whose name never resolved is dialed at the address that it connected from`() async throws {
        try await withGroup { group in
            let names = TestNames([:])
            let first = TestNode(1, names: names, group: group)
            let second = TestNode(2, group: group)
            let ports = (try await first.network.start(), try await second.network.start())
            first.network.update(peers: [second.address("two", port: ports.1)])
            try await eventually { first.network.failures.first?.kind == .unresolved }
            second.network.update(peers: [first.address(port: ports.0)])
            await first.log.connections(to: 2)
            #expect(first.network.failures.isEmpty)
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    @Test func `a name that resolves to a new address is dialed at that address`() async throws {
        try await withGroup { group in
            let names = TestNames(["two": .at("127.0.0.2")])
            let first = TestNode(1, names: names, group: group)
            let second = TestNode(2, group: group)
            let port = try await second.network.start()
            _ = try await first.network.start()
            first.network.update(peers: [second.address("two", port: port)])
            try await eventually { first.network.failures.first?.kind == .unreachable }
            names["two"] = .at("127.0.0.1")
            await second.log.rejected("not in this node's cluster map")
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }
}
