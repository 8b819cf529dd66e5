import KVOperations
import KVProtocols
import KVRedisCommands
import Testing

@testable import KVRedisExecutor

struct LargeMessageTests {
    /// A partition whose worker runs only when the test lets it.
    private final class Host: ApplicationHost {
        let base = FakePartition()
        var jobs: [() -> Void] = []

        var now: UInt64 { base.now }
        var wall: UInt64 { base.wall }
        var reader: any PartitionReader { base }
        var level: Int { base.level }
        var areReadsSlow: Bool { false }

        func holds(_ key: Key) -> Bool { true }
        func submit(_ operation: Operation, completion: @escaping (Outcome) -> Void) {
            completion(operation == .barrier ? .passed : .transacted(true, []))
        }

        func offload(_ work: @escaping (any PartitionReader) -> Void, then completion: @escaping () -> Void) {
            jobs.append { [base] in
                work(base)
                completion()
            }
        }
    }

    /// The replies to a large read, which arrives while the worker is busy.
    private func replies(stopsFirst: Bool) throws -> [ApplicationReply] {
        let host = Host()
        let application = RedisApplication(host: host, settings: RedisApplication.Settings { nil }, seed: 1)
        let request = Request(.call(try Request.Call([Bytes("ECHO".utf8), Bytes(repeating: 97, count: 600 << 10)])))
        let batch = Batch(mode: .reads, number: 1, sentAt: host.wall, valueBytes: 1 << 20, requests: [request])
        var replies: [ApplicationReply] = []
        let message = ListenerMessage(database: "test", sender: 1, cancelledWaiters: [], body: .batch(batch))
        application.receive(message.encoded, isLocal: true) { replies.append($0) }
        application.advance()
        #expect(host.jobs.count == 1 && replies.isEmpty)
        if stopsFirst { application.stop() }
        while !host.jobs.isEmpty {
            host.jobs.removeFirst()()
            application.advance()
        }
        return replies
    }

    @Test func aLargeMessageIsDecodedOnTheWorker() throws {
        var expected = Bytes()
        Response.reply(Reply.bulk(Bytes(repeating: 97, count: 600 << 10)).encoded(as: .resp2)).write(to: &expected)
        let isEchoed = try replies(stopsFirst: false) == [.response(expected)]
        #expect(isEchoed)
    }

    @Test func itDoesNotRunIfTheLeadershipEndsMeanwhile() throws {
        #expect(try replies(stopsFirst: true) == [.refused(.notLeader(leader: nil))])
    }
}
