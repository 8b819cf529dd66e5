import KVProtocols
import Testing

@testable import KVRedisCommands
@testable import KVRedisExecutor

/// The messages between listeners and executors, as release 0.3.0 sends them. Releases exchange them during an upgrade.
@Suite struct MessageFormatTests {
    /// A batch with the mode `resent`, up to the count of its requests.
    private static let batchStart: Bytes = [0, 2, 5, 0xAC, 2, 6]

    private func check(_ body: ListenerMessage.Body, is fields: [Bytes]) throws {
        let message = ListenerMessage(database: "d", listenerID: 0x0102, cancelledWaiters: [3, 128], body: body)
        let bytes: Bytes = [1, 0x64, 0, 0, 0, 0, 0, 0, 1, 2, 2, 3, 0x80, 1] + fields.joined()
        #expect(message.encoded == bytes)
        #expect(try "\(ListenerMessage(decoding: bytes))" == "\(message)")
    }

    private func batch(_ requests: [Request], mode: Batch.Mode = .resent) -> ListenerMessage.Body {
        .batch(Batch(mode: mode, number: 5, sentAt: 300, maximumValueBytes: 6, requests: requests))
    }

    @Test func `each mode of a batch has a fixed number`() throws {
        let modes: [Batch.Mode] = [.reads, .writes, .resent, .deletes, .fencing]
        for (number, mode) in modes.enumerated() {
            try check(batch([], mode: mode), is: [[0, UInt8(number), 5, 0xAC, 2, 6, 0]])
        }
    }

    @Test func `a command is encoded after its connection state`() throws {
        var pop = Request(.call(Request.Call(words: "BRPOP q 0")), database: 4, protocolVersion: .resp3)
        (pop.waiter, pop.resumePosition) = (Request.Waiter(id: 9, ticket: 10, isFinalAttempt: true), [7, 8])
        let state: Bytes = [4, 3, 1, 1, 2, 7, 8, 1, 9, 10, 1]
        try check(
            batch([pop]), is: [Self.batchStart, [1], state, [1, 3, 5], Array("BRPOP".utf8), [1, 0x71, 1, 0x30]])
    }

    @Test func `a transaction has steps and watches`() throws {
        let version = Version(ballot: Ballot(counter: 300, node: NodeID(6)), sequence: 7)
        let watches = [
            Request.Watch(database: 4, key: [5], version: version), Request.Watch(database: 0, key: [], version: nil),
        ]
        let request = Request(.transaction([.call(Request.Call(words: "GET a")), .responded([9])], watches: watches))
        let steps: Bytes = [2, 1, 2, 3, 0x47, 0x45, 0x54, 1, 0x61, 0, 1, 9]
        let watched: Bytes = [2, 4, 1, 5, 1, 0xAC, 2, 6, 7, 0, 0, 0]
        try check(batch([request]), is: [Self.batchStart, [1], [0, 2, 1, 0, 0, 2], steps, watched])
    }

    @Test func `the other requests have fixed tags`() throws {
        var blank = Request(.responded([6]))
        blank.waiter = Request.Waiter(id: 9, ticket: nil)
        let requests = [
            blank, Request(.watch([[5], []]), isWritePermitted: false),
            Request(.subscribe([(Topic([7], isPattern: true), 8)])),
        ]
        let encoded: [Bytes] = [
            [0, 2, 1, 0, 1, 9, 0, 0, 0, 1, 6], [0, 2, 0, 0, 0, 3, 2, 1, 5, 0], [0, 2, 1, 0, 0, 4, 1, 1, 7, 1, 8],
        ]
        try check(batch(requests), is: [Self.batchStart, [3]] + encoded)
    }

    @Test func `a batch ends with the indexes of the requests that saw a leader failure`() throws {
        var requests = Array(repeating: Request(.responded([])), count: 3)
        for index in [0, 2] { requests[index].wasInFlightAtLeaderFailure = true }
        let blank: Bytes = [0, 2, 1, 0, 0, 0, 0]
        try check(batch(requests), is: [Self.batchStart, [3], blank, blank, blank, [0, 2]])
    }

    @Test func `a poll has a session, a position and an address`() throws {
        let poll = Poll(session: 4, receivedEventCount: 300, address: "h:1")
        try check(.poll(poll), is: [[1, 0, 0, 0, 0, 0, 0, 0, 4, 0xAC, 2, 3], Array("h:1".utf8)])
    }

    @Test func `a probe and its responses are one byte each`() throws {
        try check(.probe, is: [[2]])
        let activities: [Activity] = [.ordinary, .runningLongRequest, .committingWriteSet]
        #expect(activities.map(\.rawValue) == [0, 1, 2])
    }

    @Test func `a part has its upload and its position`() throws {
        let first = MessagePart(uploadID: 300, isReadBatch: true, index: 0, isLast: false, bytes: [7, 8])
        try check(.part(first), is: [[3, 0xAC, 2, 1, 0, 0, 2, 7, 8]])
        let last = MessagePart(uploadID: 4, isReadBatch: false, index: 95, isLast: true, bytes: [9])
        try check(.part(last), is: [[3, 4, 0, 95, 1, 1, 9]])
    }

    @Test func `the reply to a poll has events and listeners`() throws {
        let reply = PollReply(
            session: 0x0102, offset: 300, events: [.wake(waiter: 3), .message(channel: [4], [5, 6])],
            listeners: [.init(address: "a", isOnLeaderNode: true), .init(address: "b", isOnLeaderNode: false)])
        let bytes: Bytes = [0, 0, 0, 0, 0, 0, 1, 2, 0xAC, 2, 2, 0, 3, 1, 1, 4, 2, 5, 6, 2, 1, 0x61, 1, 1, 0x62, 0]
        #expect(reply.encoded == bytes)
        #expect(try "\(PollReply(decoding: bytes))" == "\(reply)")
    }

    @Test func `a response has a bit for each flushed database and one for FLUSHALL`() throws {
        var flushes = Flushes()
        flushes.insert(1)
        flushes.insert(nil)
        let (response, bytes): (Response, Bytes) = (.flushed(flushes, .reply([7])), [5, 0x82, 0x80, 4, 0, 1, 7])
        var encoded = Bytes()
        response.write(to: &encoded)
        #expect(encoded == bytes)
        #expect(try Response.list(from: bytes) == [response])
    }

    @Test func `a census step has its cost, the next position and the counts of each database`() throws {
        let bytes: Bytes = [0, 0xE8, 7, 3, 0, 1, 0x61, 0, 0, 0, 9, 4, 0xAC, 2] + Bytes(repeating: 0, count: 3 * 14)
        let step = try CensusStep(decoding: bytes)
        #expect(step.cost == 1_000 && step.nextPosition == [0, 1, 0x61])
        let count = step.counts[1]
        #expect([count.keys, count.expiringKeys, count.averageTTL] == [9, 4, 300])
        #expect(step.encoded == bytes)
        #expect(CensusStep.startPosition == [0, 0])
    }
}
