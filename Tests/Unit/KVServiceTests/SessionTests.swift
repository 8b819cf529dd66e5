import KVNode
import KVOperations
import KVProtocols
import KVSecurity
import Testing

@testable import KVService

@Suite struct SessionTests {
    private let key = try! Key("key")
    private let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: 7)
    private let expiry = Fixture.now + 3_123
    private var receipt: SessionReceipt { SessionReceipt(value: [1], expiresAt: expiry) }
    private var written: Outcome { .written(version, acks: 2, required: 2, value: nil) }

    private func stored(_ value: [UInt8], _ expiresAt: UInt64) -> Outcome {
        .value(Record(key: key, version: version, value: value, expiresAt: expiresAt))
    }

    @discardableResult
    private func run(_ operations: [SessionOperation], ttl: Double = 10, on fixture: Fixture) async throws
        -> [SessionResult]
    {
        try await fixture.service.run(
            session: operations, ttl: ttl, timeout: 60_000, as: .everything, lease: fixture.lease)
    }

    @Test func `a renewal is a silent compare-and-swap`()
        async throws
    {
        let fixture = Fixture(.init(outcomes: [stored([1], expiry), written]))
        guard case .stored(let next, version) = try await run([.renew(key, receipt)], on: fixture)[0] else {
            Issue.record("the renewal failed")
            return
        }
        let condition = Condition.renewal(version)
        #expect(fixture.operations == [.get(key), .put(key, value: [1], expiresAt: Fixture.now + 10_123, condition)])
        #expect(SessionReceipt(next.description) == SessionReceipt(value: [1], expiresAt: Fixture.now + 10_123))
    }

    @Test func `a record that does not match the receipt is neither renewed nor deleted`() async throws {
        let renewed = stored([1], expiry + 1_500)
        let others = [stored([2], expiry), stored([1], 0), stored([1], expiry + 1), stored([1], expiry - 500)]
        for found in others + [.absent, renewed, .unknown(acked: 0, required: 2)] {
            for operation in [SessionOperation.renew(key, receipt), .delete(key, receipt)] {
                let fixture = Fixture(.init(outcomes: [found]))
                switch try await run([operation], on: fixture)[0] {
                case .outdated(let next): #expect(found == renewed && next.expiresAt == expiry + 1_500)
                case .failed: #expect(found != renewed)
                case .stored, .deleted: Issue.record("\(operation) succeeded on \(found)")
                }
                #expect(fixture.operations == [.get(key)])
            }
        }
    }

    @Test func `a put keeps the client's condition, and is not retried if that fails`() async throws {
        let fixture = Fixture(.init(outcomes: [.conditionFailed(current: version), written]))
        guard case .failed(let failure) = try await run([.put(key, value: [1], .absent)], on: fixture)[0] else {
            Issue.record("the put did not fail")
            return
        }
        #expect(failure.outcome == .conditionFailed(current: version))
        #expect(fixture.operations == [.put(key, value: [1], expiresAt: Fixture.now + 10_000, .absent)])
    }

    @Test func `a request beyond the limits applies nothing`() async throws {
        let fixture = Fixture(.init(outcomes: [written]))
        let puts = try (0...1_000).map { SessionOperation.put(try Key("k\($0)"), value: []) }
        let large = SessionOperation.put(key, value: Array(repeating: 0, count: 65_537))
        await expectError(.badParameter) { try await run(puts, on: fixture) }
        await expectError(.badParameter) { try await run([puts[0]], ttl: 0.5, on: fixture) }
        await expectError(.duplicateKey) { try await run([puts[0], puts[0]], on: fixture) }
        await expectError(.valueTooLarge) { try await run([large], on: fixture) }
        #expect(fixture.operations.isEmpty)
        _ = try await run(puts.dropLast(), on: fixture)
        #expect(Set(fixture.operations).count == 1_000)
    }

    /// Sends a full request `count` times concurrently to a node on which no operation finishes before its timeout.
    private func sendStalledRequests(_ count: Int, timeout: Int) -> (Fixture, [Task<[SessionResult], any Error>]) {
        let keys = (0..<1_000).map { try! Key("stalled/\($0)") }
        let fixture = Fixture(.init(stalled: Set(keys)))
        let requests = (0..<count).map { _ in
            Task {
                try await fixture.service.run(
                    session: keys.map { .put($0, value: [1]) }, ttl: 10, timeout: timeout, as: .everything,
                    lease: fixture.lease)
            }
        }
        return (fixture, requests)
    }

    @Test func `several large requests leave room for other clients' operations`() async throws {
        let (fixture, requests) = sendStalledRequests(5, timeout: 400)
        for request in requests { #expect(try await request.value.count == 1_000) }
        // The default of `max_inflight`. A slow machine starts fewer operations, never more.
        #expect(fixture.operations.count < 4_096)
    }

    @Test(arguments: [1, 4]) func `operations that hang do not hold up the others`(requests: Int) async throws {
        let (fixture, _) = sendStalledRequests(requests, timeout: 60_000)
        let giveUp = ContinuousClock.now + .seconds(50)
        while fixture.operations.count < requests * 1_000, ContinuousClock.now < giveUp {
            try await Task.sleep(for: .milliseconds(20))
        }
        #expect(fixture.operations.count == requests * 1_000)
    }

    @Test(arguments: Entry.allCases) func `long-lived writes are rejected under the prefix that backups omit`(
        entry: Entry
    ) async {
        let hidden = Key(unchecked: Key.probePrefix + [65])
        let puts = [0, Fixture.now + 600_000, .max].map { Operation.put(hidden, value: [], expiresAt: $0, .none) }
        for operation in puts + [.increment(hidden, by: 1)] {
            await expectError(.badParameter) { try await Fixture().run(operation, via: entry) }
        }
    }
}
