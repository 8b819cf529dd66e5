import KVProtocols
import KVReplication
import Testing

@testable import KVTransport
import KVPeers

/// The order in which a link sends messages when it cannot keep up.
@Suite struct OutboxTests {
    private let outbox = PeerOutbox(maximumBytes: 4 << 20, maximumLargeBytes: 64 << 20)

    init() { outbox.open() }

    private func message(_ message: Message, partition: UInt16 = 1, counter: UInt64 = 1) -> PeerMessage {
        let header = Header(epoch: 1, ballot: Ballot(counter: counter, node: NodeID(1)), purgeEpoch: 0)
        return .machine(PartitionID(partition), header, message)
    }

    private func record(_ sequence: UInt64, bytes: Int) -> KeyRecord {
        let key = Key(unchecked: Array("k\(sequence)".utf8))
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: sequence)
        return KeyRecord(key: key, record: Record(key: key, version: version, value: .init(repeating: 0, count: bytes)))
    }

    private func accept(_ sequence: UInt64, bytes: Int = 10_000, partition: UInt16 = 1) -> PeerMessage {
        let entry = record(sequence, bytes: bytes)
        return message(.accept(entry.key, entry.record), partition: partition)
    }

    private func register(_ sequence: UInt64, bytes: Int) -> Register {
        let entry = record(sequence, bytes: bytes)
        return Register(version: entry.record.version, entries: [Register.Entry(expected: [], writes: [entry])])
    }

    private func takeFrame() -> [PeerMessage] {
        let messages = outbox.take()
        outbox.release(messages.reduce(0) { $0 + PeerOutbox.memoryBytes(of: $1) })
        return messages
    }

    private func takeFrames() -> [[PeerMessage]] {
        Array(sequence(state: ()) { _ in takeFrame() }.prefix { !$0.isEmpty })
    }

    private func takeLarge() -> [MessageIdentity?] {
        var taken: [MessageIdentity?] = []
        while let message = outbox.takeLarge() {
            taken.append(message.identity)
            outbox.releaseLarge()
        }
        return taken
    }

    private func sequences(_ messages: some Sequence<PeerMessage>) -> [UInt64] {
        messages.compactMap {
            if case .machine(_, _, .accept(_, let record)) = $0 { record.version.sequence } else { nil }
        }
    }

    @Test func `an apply marker does not overtake its partition's large transaction record`() {
        let large = message(.register(register(2, bytes: 1 << 20)))
        _ = outbox.append([
            large, message(.apply(1..<2, mayWait: false)), message(.apply(1..<2, mayWait: false), partition: 2),
        ])
        // This one belongs to a later transaction record.
        _ = outbox.append([message(.apply(3..<4, mayWait: false))])
        #expect(takeFrame().map(\.flow) == [.partition(PartitionID(2)), .partition(PartitionID(1))])
        #expect(takeLarge() == [large.identity, nil])
    }

    @Test func `a burst delays neither heartbeats nor other partitions, and keeps its order`() {
        #expect(outbox.append((1...300).map { accept($0) }).dropped == 0)
        #expect(outbox.append([accept(1_000, partition: 2), confirm(7)]).dropped == 0)
        let frames = takeFrames()
        #expect(rounds([frames[0]]) == [7])
        #expect(sequences(frames.prefix(2).joined()).contains(1_000))
        #expect(frames.allSatisfy { $0.count <= 22 })
        #expect(sequences(frames.joined()).filter { $0 != 1_000 } == Array(1...300))
    }

    @Test func `a full backlog has space for heartbeats and queues no duplicates`() {
        #expect(outbox.append((1...500).map { accept($0) }).dropped > 0)
        #expect(outbox.isHalfFull)
        #expect(outbox.append((100...200).map { accept($0) } + [confirm(7)]).dropped == 0)
        let frames = takeFrames()
        #expect(rounds(frames) == [7])
        let sent = sequences(frames.joined())
        #expect(sent == Array(1...UInt64(sent.count)))
        #expect(!outbox.isHalfFull)
    }

    @Test(arguments: [20_000, 1 << 20])
    func `a promise is sent once, and again only after a pause`(bytes: Int) {
        let promise = message(.promised(PartitionDigest(), .found(register(1, bytes: bytes))))
        for _ in 0..<3 { _ = outbox.append([promise]) }
        #expect(takeFrames().isEmpty)
        #expect(takeLarge() == [promise.identity])
        _ = outbox.append([promise])
        #expect(takeLarge().isEmpty)
        for _ in 0..<LargeMessageQueue.sentRetentionTicks { outbox.tick() }
        _ = outbox.append([promise])
        #expect(takeLarge() == [promise.identity])
    }

    @Test func `newer promises and transaction records replace waiting ones of their partition`() {
        let promised = Message.promised(PartitionDigest(), .found(register(1, bytes: 1 << 20)))
        let replaced = [message(promised), message(.register(register(1, bytes: 1 << 20)))]
        let kept = [
            message(promised, partition: 2), message(promised, counter: 2),
            message(.register(register(2, bytes: 1 << 20))),
        ]
        _ = outbox.append(replaced + kept)
        #expect(takeLarge() == kept.map(\.identity))
    }

    @Test func `the response to a replica request is sent after all earlier responses`() {
        let small = (1...30 as ClosedRange<UInt64>).map {
            PeerMessage.reply(id: $0, .application(.init(repeating: 0, count: 10_000)))
        }
        let large = PeerMessage.reply(id: 31, .application(.init(repeating: 0, count: 1 << 20)))
        _ = outbox.append(small + [large, .reply(id: 32, .replica(.missing(isLeader: false)))])
        var sent = Array(takeFrames().joined())
        while let message = outbox.takeLarge() {
            sent.append(message)
            outbox.releaseLarge()
        }
        #expect(sent.compactMap { if case .reply(let id, _) = $0 { id } else { nil } } == Array(1...UInt64(32)))
    }
}
