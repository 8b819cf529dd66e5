import KVProtocols
import KVReplication
import Testing

@testable import KVNode

@Suite struct ExpiryHoldsTests {
    private func read(_ key: String, from origin: PendingOperation.Origin) -> PendingOperation {
        PendingOperation(
            partition: PartitionID(0), operation: .get(Key(unchecked: Array(key.utf8))), begunAt: 0, deadline: 0,
            origin: origin, stage: .inStateMachine)
    }

    @Test func aHoldDelaysOnlyTheBackgroundExpiryOfItsPrefixAndOnlyForAWhile() {
        var holds = ExpiryHolds()
        holds.hold(Array("{a}".utf8), at: 1_000)
        let held = read("{a}key", from: .internalRead { _ in })
        #expect(
            [999, 1_500, 5_999, 6_000].map { holds.expiryClock(for: held, now: $0) } == [999, 1_000, 1_000, 6_000])
        #expect(holds.expiryClock(for: read("{b}key", from: .internalRead { _ in }), now: 1_500) == 1_500)
        #expect(holds.expiryClock(for: read("{a}key", from: .client { _ in }), now: 1_500) == 1_500)
        holds.release(Array("{a}".utf8))
        #expect(holds.expiryClock(for: held, now: 1_500) == 1_500)
    }
}
