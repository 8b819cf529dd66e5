import KVProtocols
import KVReplication
import Testing

@testable import KVNode

@Suite struct DurabilityGateTests {
    private var gate = DurabilityGate()

    private mutating func hold(_ position: UInt64, isDroppable: Bool = true) {
        let outgoing = Outgoing(
            to: NodeID(2), header: Header(epoch: 1, ballot: .zero, purgeEpoch: 0),
            message: .confirmed(round: position))
        gate.hold(.init(position: position, partition: PartitionID(0), outgoing: outgoing), isDroppable: isDroppable)
    }

    private mutating func release(upTo durable: UInt64) -> [UInt64] {
        var positions: [UInt64] = []
        while let held = gate.release(upTo: durable) {
            #expect(held.outgoing.message == .confirmed(round: held.position))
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

    @Test mutating func `merged votes are exactly the durable ones, in their order`() {
        var random = SplitMix64(seed: 1)
        var (sequence, expected, released, mergedCount): (UInt64, [[UInt64]], [[UInt64]], Int) = (0, [], [], 0)
        for position: UInt64 in 1...2_000 {
            func rarelyOne() -> UInt64 { random.next() % 9 / 8 }
            sequence += rarelyOne() == 1 ? 2 * (random.next() % 2) : 1
            let (node, partition, epoch) = (rarelyOne(), rarelyOne(), rarelyOne())
            let outgoing = Outgoing(
                to: NodeID(UInt32(node)), header: Header(epoch: epoch, ballot: .zero, purgeEpoch: 0),
                message: .accepted(sequence: sequence))
            gate.hold(
                .init(position: position, partition: PartitionID(UInt16(partition)), outgoing: outgoing),
                isDroppable: true)
            expected.append([node, partition, epoch, sequence])
        }
        for durable: UInt64 in stride(from: 0, through: 2_000, by: 10) {
            while let held = gate.release(upTo: durable) {
                let sender = [UInt64(held.outgoing.to.rawValue), UInt64(held.partition.rawValue)]
                if case .accepted(let sequence) = held.outgoing.message {
                    released.append(sender + [held.outgoing.header.epoch, sequence])
                } else if case .applied(let sequences) = held.outgoing.message {
                    released += sequences.map { sender + [held.outgoing.header.epoch, $0] }
                    mergedCount += 1
                }
                #expect(held.position == released.count)
            }
            #expect(released.count == durable)
        }
        #expect(released == expected)
        #expect(mergedCount > 100)
    }

    @Test mutating func onlyMessagesToPeersAreDroppedAtTheLimit() {
        for _ in 0..<DurabilityGate.maximumHeld { hold(1) }
        hold(2)
        hold(3, isDroppable: false)
        #expect(gate.droppedCount == 1)
        #expect(release(upTo: 3).suffix(2) == [1, 3])
    }
}
