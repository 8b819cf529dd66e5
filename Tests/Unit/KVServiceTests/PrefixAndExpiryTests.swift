import KVNode
import KVOperations
import KVProtocols
import KVSecurity
import KVService
import Synchronization
import Testing

@Suite struct PrefixAndExpiryTests {
    private let written = Outcome.written(version(9), acks: 2, required: 2, value: nil)
    private let unknown = Outcome.unknown(acked: 1, required: 2)

    private func delete(
        _ fixture: Fixture, timeout: Int = 60_000
    ) async throws -> (PrefixProgress, failure: Outcome?) {
        try await fixture.service.countOrDelete([], after: nil, .delete, timeout: timeout, as: .everything)
    }

    @Test func `a key is still deleted after a rejected attempt and a concurrent write`() async throws {
        let outcomes: [Outcome] = [.rejected(.full), .conditionFailed(current: version(2)), written]
        let fixture = Fixture(.init(outcomes: outcomes, records: [key("a"): record()]))
        let (progress, failure) = try await delete(fixture)
        #expect(progress.count == 1 && progress.isComplete && failure == nil)
        let listed = Operation.delete(key("a"), .version([version(1)]))
        #expect(fixture.operations == [listed, listed, .delete(key("a"), .present)])
    }

    @Test func `a key that another client deleted is not counted`() async throws {
        let fixture = Fixture(.init(outcomes: [.conditionFailed(current: nil)], records: [key("a"): record()]))
        let (progress, _) = try await delete(fixture)
        #expect(progress.count == 0 && progress.isComplete)
    }

    @Test(arguments: [false, true])
    func `an unknown outcome is settled with the listed version`(tookEffect: Bool) async throws {
        let outcomes = [unknown, .rejected(.full), tookEffect ? .conditionFailed(current: nil) : written]
        let fixture = Fixture(.init(outcomes: outcomes, records: [key("a"): record()]))
        let (progress, failure) = try await delete(fixture)
        #expect(progress.count == 1 && progress.isComplete && failure == nil)
        #expect(fixture.operations == Array(repeating: .delete(key("a"), .version([version(1)])), count: 3))
    }

    @Test func `an unknown outcome without a version is reported and not retried`() async throws {
        let outcomes = [.conditionFailed(current: version(2)), unknown, written]
        let fixture = Fixture(.init(outcomes: outcomes, records: [key("a"): record()]))
        let (progress, failure) = try await delete(fixture)
        #expect(failure == unknown && !progress.isComplete && fixture.operations.count == 2)
    }

    @Test func `a later rejection does not hide an unknown outcome`() async throws {
        let fixture = Fixture(.init(outcomes: [unknown, .rejected(.full)], records: [key("a"): record()]))
        let (progress, failure) = try await delete(fixture, timeout: 2_000)
        #expect(failure == unknown && progress.after == nil && !progress.isComplete)
    }

    @Test func `the cursor does not advance past a key that was not deleted`() async throws {
        let fixture = Fixture(.init(outcomes: [.rejected(.full)], records: [key("a"): record()]))
        let (progress, failure) = try await delete(fixture, timeout: 50)
        #expect(failure != nil && progress.after == nil && !progress.isComplete)
    }

    @Test func `an unavailable partition is never skipped`() async {
        let fixture = Fixture(.init(records: [key("a"): record()], incomplete: [PartitionID(1)]))
        let error = await #expect(throws: ServiceError.self) { _ = try await delete(fixture) }
        #expect(error?.code == .noPartition && fixture.operations.isEmpty)
    }

    @Test func `uncommitted values on full disks do not prevent a prefix delete`() async throws {
        let records = [key("a"): record(), key("b"): record()]
        let fixture = Fixture(.init(outcomes: [written], records: records, uncommitted: [key("b")]))
        let (progress, failure) = try await delete(fixture)
        #expect(progress.count == 2 && progress.isComplete && failure == nil)
    }

    @Test func `a prefix delete on full disks is complete only after a complete listing`() async throws {
        let fixture = Fixture(.init(outcomes: [written], records: [key("a"): record()], uncommitted: [key("other")]))
        let (progress, _) = try await delete(fixture)
        #expect(progress.count == 1 && !progress.isComplete && progress.pass == .final && progress.after == nil)
        let error = await #expect(throws: ServiceError.self) {
            _ = try await fixture.service.countOrDelete(
                [], after: nil, pass: .final, .delete, timeout: 60_000, as: .everything)
        }
        #expect(error?.code == .noPartition && error?.message.contains("full disks") == true)
    }

    @Test func `a renewal keeps a concurrently written value`() async throws {
        let newer = record(bytes: 2, sequence: 2)
        let fixture = Fixture(
            .init(outcomes: [.value(record()), .conditionFailed(current: version(2)), .value(newer), written]))
        let result = try await fixture.service.setExpiry(
            of: key("a"), to: 7, .none, timeout: 60_000, as: .everything, lease: fixture.lease)
        #expect(result.outcome == written)
        #expect(fixture.operations.last == put("a", bytes: 2, expiresAt: 7, .version([version(2)])))
    }
}
