import KVProtocols
import KVReplication
import Testing

@testable import KVNode

@Suite struct ExpiryHoldsTests {
    private func read(_ key: String, from origin: PendingOperation.Origin) -> PendingOperation {
        PendingOperation(
            partition: PartitionID(0), operation: .get(Key(unchecked: Array(key.utf8))), begunAt: 0, deadline: 0,
            origin: origin, stage: .atMachine)
    }

    @Test func aHoldDelaysOnlyTheBackgroundExpiryOfItsPrefixAndOnlyForAWhile() {
        var holds = ExpiryHolds()
        holds.hold(Array("{a}".utf8), at: 1_000)
        let held = read("{a}key", from: .listing { _ in })
        #expect([999, 1_500, 5_999, 6_000].map { holds.wall(for: held, at: $0) } == [999, 1_000, 1_000, 6_000])
        #expect(holds.wall(for: read("{b}key", from: .listing { _ in }), at: 1_500) == 1_500)
        #expect(holds.wall(for: read("{a}key", from: .client { _ in }), at: 1_500) == 1_500)
        holds.release(Array("{a}".utf8))
        #expect(holds.wall(for: held, at: 1_500) == 1_500)
    }
}
