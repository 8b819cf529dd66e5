import KVOperations
import Testing

@testable import KVRedisExecutor
@testable import KVRedisServer

@Suite struct ResendTests {
    /// A leader on a full disk runs each resent batch before it rejects it, and reports progress while it does so.
    private func rejectResends(_ fixture: ListenerFixture, milliseconds: Int) throws {
        for _ in 0..<milliseconds / 20 {
            fixture.run(for: 20)
            for call in fixture.node.take(polls: false) {
                if case .probe = try ListenerMessage(decoding: call.message).body {
                    call.completion(.response([Activity.runningLongRequest.rawValue]))
                } else {
                    call.completion(.rejected(.full))
                }
            }
        }
    }

    @Test(arguments: [true, false])
    func `a write resent to a full disk times out as uncertain unless space is freed`(returns: Bool) throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        let channel = try fixture.connect(as: "writer")
        try fixture.send("SET key 1\r\n", to: channel)
        try #require(fixture.node.take(polls: false).first).completion(.unknown)
        try rejectResends(fixture, milliseconds: returns ? 1_000 : 2_000)
        fixture.run(for: 20)
        for call in fixture.node.take(polls: false) { call.respond("+OK\r\n") }
        fixture.run(for: 100)
        #expect(try fixture.send("", to: channel).hasPrefix(returns ? "+OK" : "-UNCERTAIN"))
    }
}
