import KVPeers
import KVProtocols
import KVTestSupport
import KVTransport
import NIOCore
import NIOPosix
import Testing

@Suite(.timeLimit(.minutes(1))) struct FrameChecksumTests {
    /// A frame after its checksum frame, which is encoded independently of the code under test.
    private func checked(_ frame: ByteBuffer) -> [UInt8] {
        let bytes = Array(frame.readableBytesView)
        var prefix = ByteBuffer(bytes: [9, 0, 0, 0, 8] + bytes[..<4])
        prefix.writeInteger(CRC32C.checksum(Array(bytes[4...])), endianness: .little)
        return Array(prefix.readableBytesView) + bytes
    }

    @Test func `a flipped bit in any byte closes the connection, and its frame is not delivered`() async throws {
        try await withGroup { group in
            let node = TestNode(2, group: group)
            node.network.update(peers: [TestNode.unreachable(1)])
            let port = try await node.network.start()
            let (intact, last) = (checked(try frame([confirm(1)])), checked(try frame([confirm(2)])))
            for index in last.indices {
                var corrupt = last
                corrupt[index] ^= 1 << (index % 8)
                let stream = checked(hello(from: 1, to: 2, generation: UInt64(index + 1))) + intact + corrupt
                _ = try await BareConnection.open(port: port, group: group).exchange([ByteBuffer(bytes: stream)])
                #expect(node.network.counters.malformed == index + 1, "byte \(index)")
            }
            #expect(rounds(await node.log.messages(last.count)) == Array(repeating: 1, count: last.count))
            await node.network.shutdown()
        }
    }

    @Test func `a node sends checksums from its first frame on`() async throws {
        try await withGroup { group in
            let node = TestNode(2, group: group)
            let port = try await node.network.start()
            let response = try await BareConnection.open(port: port, group: group).exchange([hello(from: 9, to: 2)])
            #expect(response[17] == 3 && response == checked(ByteBuffer(bytes: response[13...])))
            await node.network.shutdown()
        }
    }
}
