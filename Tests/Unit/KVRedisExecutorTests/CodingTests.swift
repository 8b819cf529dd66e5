import KVOperations
import KVProtocols
import KVRedisCommands
import Testing

@testable import KVRedisExecutor

@Suite struct CodingTests {
    private static let version = Version(ballot: Ballot(counter: 300, node: NodeID(2)), sequence: 7)
    private static let responses: [Response] = [
        .reply([1]), .selected([2], database: 15), .versions([nil, version]),
        .partial(count: 3, elements: [4], next: nil), .blocked(session: 5, ticket: 6, timeout: 7, retry: [[8]]),
        .flushed(Flushes(bits: 9), .selected([10], database: 11)),
    ]
    private static let poll = ListenerMessage(
        database: "d", listenerID: 1, cancelledWaiters: [2],
        body: .poll(Poll(session: 3, receivedEventCount: 4, address: "h:1")))
    private static let news = PollReply(
        session: 1, offset: 2, events: [.wake(waiter: 3), .message(channel: [4], [5])],
        listeners: [ListenerAddress(address: "h:1", isOnLeaderNode: true)])

    private static var batch: ListenerMessage {
        var pop = Request(.call(Request.Call(words: "BRPOP queue 0")), database: 3, protocolVersion: .resp3)
        (pop.waiter, pop.resumePosition) = (Request.Waiter(id: 9, ticket: 1 << 60, isFinalAttempt: true), [1, 2])
        let steps: [Request.Step] = [.call(Request.Call(words: "GET a")), .responded([3])]
        let requests = [
            pop, Request(.transaction(steps, watches: [Request.Watch(database: 1, key: [4], version: version)])),
            Request(.watch([[5], []]), isWritePermitted: false), Request(.responded([6])),
            Request(.subscribe([(Topic([7], isPattern: true), 8)])),
        ]
        let batch = Batch(
            mode: .resent, number: 1 << 40, sentAt: 1 << 41, maximumValueBytes: 1 << 20, requests: requests)
        return ListenerMessage(database: "d", listenerID: .max, cancelledWaiters: [], body: .batch(batch))
    }

    private static func encode(_ responses: [Response]) -> Bytes {
        responses.reduce(into: []) { $1.write(to: &$0) }
    }

    @Test func messagesSurviveARoundTrip() throws {
        for message in [Self.batch, Self.poll] {
            #expect(try "\(ListenerMessage(decoding: message.encoded))" == "\(message)")
        }
        #expect(try "\(PollReply(decoding: Self.news.encoded))" == "\(Self.news)")
    }

    /// Deduplication records store these bytes.
    @Test func responsesHaveAFixedFormat() throws {
        let bytes: [Bytes] = [
            [0, 1, 1], [1, 1, 2, 15], [2, 2, 0, 1, 0xAC, 2, 2, 7], [3, 3, 1, 1, 4, 0], [4, 5, 6, 7, 1, 1, 8],
            [5, 9, 1, 1, 10, 11],
        ]
        #expect(Self.responses.map { Self.encode([$0]) } == bytes)
        #expect(try Response.list(from: bytes.flatMap { $0 }) == Self.responses)
    }

    @Test func truncatedMessagesAreRejected() {
        func check(_ bytes: Bytes, from start: Int = 0, _ decode: (Bytes) throws -> Any) {
            for length in start..<bytes.count {
                #expect(throws: MalformedBytes.self) { try decode(Array(bytes.prefix(length))) }
            }
        }
        for message in [Self.batch, Self.poll] { check(message.encoded, ListenerMessage.init(decoding:)) }
        check(Self.news.encoded, PollReply.init(decoding:))
        for response in Self.responses { check(Self.encode([response]), from: 1, Response.list) }
    }

    @Test func anUnknownCommandGetsTheUsualError() throws {
        var bytes = Self.batch.encoded
        bytes[try #require(bytes.firstIndex(of: UInt8(ascii: "B")))] = UInt8(ascii: "X")
        guard case .batch(let batch) = try ListenerMessage(decoding: bytes).body,
            case .responded(let reply) = batch.requests[0].body
        else { throw MalformedBytes() }
        #expect(reply.starts(with: "-ERR unknown command 'XRPOP'".utf8))
    }

    @Test func theExecutorRespondsToEveryCorruptMessageOnce() {
        var (random, partition) = (SplitMix64(seed: 1), FakePartition())
        var (responses, rejections) = (Array(repeating: 0, count: 1_500), 0)
        for index in responses.indices {
            var message = index % 4 == 0 ? Self.poll : Self.batch
            (message.database, message.listenerID) = ("test", UInt64(index % 8))
            partition.application.receive(Self.corrupted(message.encoded, &random), isLocal: false) {
                responses[index] += 1
                if $0 == .rejected(.failed) { rejections += 1 }
            }
            partition.run(for: 5)
            if index % 100 == 99 {
                partition.application.stop()
                partition = FakePartition()
            }
        }
        #expect(Set(responses) == [1])
        #expect((100...1_400).contains(rejections))
    }

    @Test func corruptResponsesDecodeToSomethingStableOrAreRejected() throws {
        var (random, accepted) = (SplitMix64(seed: 2), 0)
        for _ in 0..<3_000 {
            if let responses = try? Response.list(from: Self.corrupted(Self.encode(Self.responses), &random)) {
                accepted += 1
                #expect(try Response.list(from: Self.encode(responses)) == responses)
            }
            if let news = try? PollReply(decoding: Self.corrupted(Self.news.encoded, &random)) {
                #expect(try PollReply(decoding: news.encoded).events == news.events)
            }
        }
        #expect((100...2_900).contains(accepted))
    }

    /// Replaces a few bytes with random ones, or with the largest number.
    private static func corrupted(_ original: Bytes, _ random: inout SplitMix64) -> Bytes {
        var bytes = original
        for _ in 0...random.next() % 3 {
            let index = Int(random.next() % UInt64(bytes.count))
            let noise = (0...random.next() % 2).map { _ in UInt8(truncatingIfNeeded: random.next()) }
            bytes.replaceSubrange(
                index...index, with: random.next() % 4 == 0 ? Bytes(repeating: 255, count: 9) + [1] : noise)
        }
        return bytes
    }
}
