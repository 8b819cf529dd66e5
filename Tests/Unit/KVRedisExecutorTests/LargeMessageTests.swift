import KVOperations
import KVProtocols
import KVRedisCommands
import Testing

@testable import KVRedisExecutor

struct LargeMessageTests {
    /// The replies to a large read, which arrives while the worker is busy.
    private func replies(stopsFirst: Bool) throws -> [ApplicationReply] {
        let host = FakePartition()
        host.isWorkerStalled = true
        let application: RedisApplication = host.application
        let request = Request(.call(try Request.Call([Bytes("ECHO".utf8), Bytes(repeating: 97, count: 600 << 10)])))
        let batch = Batch(
            mode: .reads, number: 1, sentAt: host.wallMilliseconds, maximumValueBytes: 1 << 20, requests: [request])
        var replies: [ApplicationReply] = []
        let message = ListenerMessage(database: "test", listenerID: 1, cancelledWaiters: [], body: .batch(batch))
        application.receive(message.encoded, isLocal: true) { replies.append($0) }
        application.advance()
        #expect(host.jobs.count == 1 && replies.isEmpty)
        if stopsFirst { application.stop() }
        host.isWorkerStalled = false
        host.run()
        return replies
    }

    @Test func aLargeMessageIsDecodedOnTheWorker() throws {
        var expected = Bytes()
        Response.reply(Reply.bulk(Bytes(repeating: 97, count: 600 << 10)).encoded(as: .resp2)).write(to: &expected)
        let isEchoed = try replies(stopsFirst: false) == [.response(expected)]
        #expect(isEchoed)
    }

    @Test func aLargeMessageDoesNotRunIfLeadershipIsLostDuringDecoding() throws {
        #expect(try replies(stopsFirst: true) == [.rejected(.notLeader(leader: nil))])
    }
}
