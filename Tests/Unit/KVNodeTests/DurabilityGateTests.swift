import KVProtocols
import KVReplication
import Testing

@testable import KVNode

@Suite struct DurabilityGateTests {
    private var gate = DurabilityGate()

    private mutating func hold(_ position: UInt64, isDroppable: Bool = true) {
        let outgoing = Outgoing(
            to: NodeID(2), header: Header(epoch: 1, ballot: .zero, purgeEpoch: 0),
            message: .accepted(sequence: position))
        gate.hold(.init(position: position, partition: PartitionID(0), outgoing: outgoing), isDroppable: isDroppable)
    }

    private mutating func release(upTo durable: UInt64) -> [UInt64] {
        var positions: [UInt64] = []
        while let held = gate.release(upTo: durable) {
            #expect(held.outgoing.message == .accepted(sequence: held.position))
            positions.append(held.position)
        }
        return positions
    }

    @Test mutating func messagesLeaveInOrderOnceDurable() {
        for position: UInt64 in [3, 5, 5, 6] { hold(position) }
        #expect(release(upTo: 2) == [])
        #expect(gate.checkInvariants(durable: 5, appended: 6).count == 1)
        #expect(release(upTo: 5) == [3, 5, 5])
        #expect(gate.checkInvariants(durable: 5, appended: 6) == [])
    }

    @Test mutating func onlyMessagesToPeersAreDroppedAtTheLimit() {
        for _ in 0..<DurabilityGate.maximumHeld { hold(1) }
        hold(2)
        hold(3, isDroppable: false)
        #expect(gate.droppedCount == 1)
        #expect(release(upTo: 3).suffix(2) == [1, 3])
    }
}
