import KVNode
import KVOperations
import KVProtocols
import KVSecurity
import Testing

@testable import KVService

@Suite struct BatchDeadlineTests {
    private static let unknown = Outcome.unknown(acked: 0, required: 2)

    @Test(arguments: [(5_000, 0, 5_000), (5_000, 4_899, 101), (5_000, 4_900, nil), (10, 8, 2), (10, 9, nil), (1, 0, 1)])
    func `an operation gets the remaining time, unless little is left`(timeout: Int, elapsed: Int, expected: Int?) {
        let start = ContinuousClock.now
        let deadline = BatchDeadline(milliseconds: timeout, from: start)
        #expect(deadline.operationTimeoutMilliseconds(at: start + .milliseconds(elapsed)) == expected)
    }

    @Test func `operations queued behind a stalled operation on the same key never start`() async throws {
        let fixture = Fixture(.init(stalled: [key("a")]))
        let responses = try await fixture.service.batch(
            [put("a"), put("a"), put("b"), .get(key("a"))], timeout: 1_000, as: .everything, lease: fixture.lease)
        #expect(responses.map { $0?.outcome } == [Self.unknown, .rejected(.timeout), .absent, .rejected(.timeout)])
        #expect(fixture.operations == [put("a"), put("b")])
    }

    @Test func `stalled keys do not hold up the others`() async throws {
        let names = (0..<300).map { "k\($0)" }
        let fixture = Fixture(.init(stalled: Set(names.prefix(100).map(key))))
        let responses = try await fixture.service.batch(
            names.map { put($0) }, timeout: 5_000, as: .everything, lease: fixture.lease)
        #expect(responses.map { $0?.outcome } == names.indices.map { $0 < 100 ? Self.unknown : .absent })
    }

    @Test func `a stalled batch of a read-only token starts only one window of gets`() async throws {
        let keys = (0..<100).map { key("k\($0)") }
        let fixture = Fixture(.init(stalled: Set(keys)))
        let responses = try await fixture.service.batch(
            keys.map(Operation.get), timeout: 1_000, as: Grant(name: "r", rights: .read), lease: fixture.lease)
        #expect(responses.map { $0?.outcome } == keys.indices.map { $0 < 64 ? Self.unknown : .rejected(.timeout) })
    }
}
