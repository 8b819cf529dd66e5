import KVProtocols
import KVReplication
import KVTestSupport
import NIOCore
import NIOPosix
import Testing

@testable import KVTransport
import KVPeers

/// Large messages arrive whole, and small messages do not wait for them.
@Suite(.timeLimit(.minutes(1))) struct LargeMessageTests {
    private static func accept(_ name: String, bytes: Int, sequence: UInt64 = 1) throws -> PeerMessage {
        let key = try Key(name)
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: sequence)
        let value = [UInt8](unsafeUninitializedCapacity: bytes) { buffer, count in
            for index in stride(from: 0, to: bytes, by: 4_096) {
                buffer[index] = UInt8(truncatingIfNeeded: index >> 12)
            }
            count = bytes
        }
        return .machine(
            PartitionID(1), Header(epoch: 1, ballot: version.ballot, purgeEpoch: 0),
            .accept(key, Record(key: key, version: version, value: value)))
    }

    @Test func `the largest value is transferred intact`() async throws {
        try await withGroup { group in
            let first = TestNode(1, group: group)
            let second = TestNode(2, group: group)
            _ = try await connect(first, second)
            let message = try Self.accept("large", bytes: 64 << 20)
            first.network.send([message, confirm(1)], to: NodeID(2))
            let received = await second.log.messages(2).joined().map(Compared.init)
            #expect(received == [Compared(message: confirm(1)), Compared(message: message)])
            #expect(first.network.counters.bytesOut == second.network.counters.bytesIn)
            #expect(first.network.counters.framesOut == second.network.counters.framesIn)
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    /// The receiver gets each small message before the large one, which was sent before all of them.
    @Test func `small messages are delivered while a large one is in flight`() async throws {
        try await withGroup { group in
            let first = TestNode(1, group: group)
            let second = TestNode(2, group: group)
            _ = try await connect(first, second)
            try first.network.send([Self.accept("large", bytes: 64 << 20)], to: NodeID(2))
            try await eventually { second.network.counters.bytesIn > 1 << 20 }
            first.send([7], to: 2)
            let early = await second.log.messages(1).joined()
            #expect(rounds([Array(early)]) == [7])
            _ = await second.log.messages(2)
            await first.network.shutdown()
            await second.network.shutdown()
        }
    }

    @Test func `a queue full of large messages still accepts small ones, and queues no duplicates`() throws {
        let outbox = PeerOutbox(maximumBytes: 1_000, maximumLargeBytes: 3 << 20)
        outbox.open()
        let large = try (1...3).map { try Self.accept("k\($0)", bytes: 1 << 20 - 1_000) }
        #expect(outbox.append(large).dropped == 0)
        #expect(outbox.append([try Self.accept("k4", bytes: 1 << 20)]).dropped == 1)
        #expect(outbox.append(large).dropped == 0)
        #expect(outbox.append([confirm(1)]).dropped == 0)
        let small = outbox.take()
        #expect(rounds([small]) == [1])
        for _ in large {
            #expect(outbox.takeLarge() != nil)
            // One at a time.
            #expect(outbox.takeLarge() == nil)
            outbox.releaseLarge()
        }
        #expect(outbox.takeLarge() == nil)
    }

    @Test func `inconsistent pieces of a large frame are rejected`() throws {
        func piece(_ total: Int, _ offset: Int, _ count: Int) -> PeerPiece {
            PeerPiece(totalBytes: total, offset: offset, part: ByteBuffer(repeating: 1, count: count))
        }
        for wrong in [piece(10, 1, 2), piece(10, 0, 11), piece(10, 0, 0), piece(PeerCodec.maximumFrameLength, 0, 5)] {
            var assembly = IncomingLargeFrame()
            #expect(throws: PeerCodecError.self) { try assembly.add(wrong) }
        }
        var assembly = IncomingLargeFrame()
        #expect(try assembly.add(piece(10, 0, 4)) == nil)
        #expect(throws: PeerCodecError.self) { try assembly.add(piece(10, 3, 4)) }
        #expect(try assembly.add(piece(10, 4, 6))?.readableBytes == 10)
    }
}
