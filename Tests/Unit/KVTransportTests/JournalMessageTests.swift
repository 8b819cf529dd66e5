import KVProtocols
import KVPeers
import KVTestSupport
import NIOCore
import NIOPosix
import Testing

@testable import KVTransport

@Suite(.timeLimit(.minutes(1))) struct JournalMessageTests {
    private let mark = JournalMark(node: NodeID(1), incarnation: 1, boot: 6, nonce: 8, position: 9)

    private func journal(_ messages: some Sequence<PeerMessage>) -> [JournalMessage] {
        messages.compactMap { if case .journal(let message) = $0 { message } else { nil } }
    }

    private func decode(_ bytes: [UInt8]) throws -> [JournalMessage] {
        var messages: [PeerMessage] = []
        _ = try bytes.withUnsafeBytes { try PeerCodec.decode($0, into: &messages) }
        return journal(messages)
    }

    @Test func `the layouts are fixed, and truncated messages are rejected`() throws {
        var body: [UInt8] = [1, 0, 0, 0]
        for number in [1, 6, 8, 9] as [UInt8] { body += [number, 0, 0, 0, 0, 0, 0, 0] }
        let layouts: [(JournalMessage, [UInt8])] = [
            (.query, [86]), (.lastKnownMark(nil), [87, 0]), (.lastKnownMark(mark), [87, 1] + body),
            (.reached(mark), [88] + body),
        ]
        for (message, bytes) in layouts {
            #expect(Array(try frame([.journal(message)]).readableBytesView.dropFirst(5)) == bytes)
            #expect(try decode(bytes) == [message])
            for length in 1..<bytes.count {
                #expect(throws: PeerCodecError.truncated) { try decode(Array(bytes.prefix(length))) }
            }
        }
    }

    @Test func `marks arrive, and leave an idle link idle`()
        async throws
    {
        try await withGroup { group in
            let (writer, witness) = (TestNode(1, group: group), TestNode(2, group: group))
            for (node, peer) in [(writer, witness), (witness, writer)] {
                peer.network.update(peers: [node.address(port: try await node.network.start())])
            }
            // Whether the link was busy at the last tick, or will be at the next.
            func areBusy() async throws -> [Bool] {
                let (sender, receiver) = (writer.network.hub, witness.network.hub)
                @Sendable func isBusy(_ state: KeepAlive?) -> Bool {
                    state.map { !$0.isIdle || $0.hasCarriedMessages } ?? true
                }
                return [
                    try await sender.loop.submit { isBusy(sender.links[NodeID(2)]?.outgoing?.keepAlive) }.get(),
                    try await receiver.loop.submit { isBusy(receiver.links[NodeID(1)]?.incoming?.keepAlive) }.get(),
                ]
            }
            try await eventually { try await areBusy() == [false, false] }
            writer.network.send([.journal(.reached(mark))], to: NodeID(2))
            #expect(journal(await witness.log.messages(1, from: 1).joined()) == [.reached(mark)])
            #expect(try await areBusy() == [false, false])
            await writer.network.shutdown()
            await witness.network.shutdown()
        }
    }

    @Test func `a node with a low boot counter receives its journal mark`()
        async throws
    {
        try await withGroup { group in
            let (restored, witness) = (TestNode(1, boot: 5, group: group), TestNode(2, group: group))
            witness.network.update(peers: [TestNode.unreachable(1, boot: 6)])
            witness.network.remember(mark)
            restored.network.update(peers: [witness.address(port: try await witness.network.start())])
            _ = try await restored.network.start()
            await restored.log.rejected("rolled back")
            let received = journal(await restored.log.messages(0, from: 2).joined())
            #expect(received.first == .lastKnownMark(mark))
            await restored.network.shutdown()
            await witness.network.shutdown()
        }
    }
}
