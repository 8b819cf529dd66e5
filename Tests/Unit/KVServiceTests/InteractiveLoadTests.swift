import KVLimits
import KVOperations
import KVProtocols
import KVSecurity
import KVService
import Synchronization
import Testing

@Suite struct InteractiveLoadTests {
    private final class Clock: Sendable {
        let milliseconds = Atomic<UInt64>(50_000)
    }

    private let clock = Clock()

    private func makeFixture(_ state: RecordingNode.State = .init()) -> Fixture {
        Fixture(state, sampler: RequestSampler { [clock] in clock.milliseconds.load(ordering: .relaxed) })
    }

    private func advance(_ milliseconds: UInt64) { clock.milliseconds.add(milliseconds, ordering: .relaxed) }

    @Test(arguments: Entry.allCases, [19, 20])
    func `twenty requests a second make a node busy, unless they are batches`(entry: Entry, count: Int) async throws {
        let fixture = makeFixture()
        for _ in 0..<count { try await fixture.run(put("a"), via: entry) }
        advance(1_000)
        let isBusy = count == 20 && entry != .batch
        #expect(fixture.service.isBusy == isBusy)
        advance(249)
        #expect(fixture.service.isBusy == isBusy)
        advance(1)
        #expect(!fixture.service.isBusy)
    }

    @Test func `local reads make a node busy too`() async throws {
        let fixture = makeFixture()
        for _ in 0..<20 { _ = try await fixture.service.readLocal(key("a"), as: .everything, lease: fixture.lease) }
        advance(1_000)
        #expect(fixture.service.isBusy)
    }

    /// The deletes get no result before their timeout, so only the first window of them starts.
    @Test(arguments: [(0, 256), (20, 32)])
    func `a prefix delete has fewer deletes in flight on a busy node`(requests: Int, inFlight: Int) async throws {
        let keys = (0..<300).map { key("p/\($0)") }
        let records = Dictionary(uniqueKeysWithValues: keys.map { ($0, record()) })
        let fixture = makeFixture(.init(records: records, stalled: Set(keys)))
        for _ in 0..<requests { try await fixture.run(.get(key("a")), via: .submit) }
        advance(1_000)
        _ = try await fixture.service.countOrDelete(
            Array("p/".utf8), after: nil, .delete, timeout: 2_000, as: .everything)
        #expect(fixture.operations.count(where: \.isWrite) == inFlight)
    }
}
