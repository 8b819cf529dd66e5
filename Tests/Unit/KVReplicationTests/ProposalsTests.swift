import KVProtocols
import Testing

@testable import KVReplication

extension Electorate {
    static let three = Electorate(Membership(initial: [NodeID(1), NodeID(2), NodeID(3)]), policy: .standard)
}

@Suite struct ProposalsTests {
    private var proposals = Proposals()
    private var violations: [String] { proposals.checkInvariants(electorate: .three) }

    private mutating func propose(_ keys: Key..., part: Proposals.TransactionRole = .none) {
        for key in keys {
            let sequence = proposals.nextSequence
            let record = Record(key: key, version: Version(ballot: .zero, sequence: sequence), value: [1])
            proposals.append(
                .init(
                    key: key, record: record, acks: 0, operation: 100 + sequence, counterValue: nil, bytes: 1,
                    transactionRole: part,
                    sentAt: 0))
            if part != .withheld { proposals.markInFlight(key, sequence) }
        }
    }

    private mutating func commit(_ sequence: UInt64, acks: Electorate.Set = 0b111) {
        proposals.acknowledge(sequence, by: acks)
        proposals.markChosen(sequence)
        _ = proposals.finishInFlight(proposals[sequence].key, chosen: sequence)
    }

    private mutating func trim(before limit: UInt64 = .max, tail: Int = 10) -> [Electorate.Set] {
        var missing: [Electorate.Set] = []
        while let next = proposals.trim(before: limit, allMembers: 0b111, maximumTail: tail) {
            missing.append(next.missing)
        }
        return missing
    }

    @Test mutating func proposalsAreCommittedInAnyOrder() {
        propose(x, y, x)
        commit(2)
        #expect(proposals.firstUnchosen == 1)
        commit(1)
        #expect(proposals.firstUnchosen == 3)
        #expect(proposals.unchosenCount == 1)
        #expect(proposals.newestInFlight(x) == 3)
        #expect(proposals.newestInFlight(y) == nil)
        #expect(violations == [])
    }

    @Test mutating func duplicateAndUnknownAcknowledgementsAreIgnored() {
        propose(x)
        #expect(proposals.acknowledge(1, by: 0b001) == 0b001)
        for sequence in [0, 1, 2, UInt64.max] { #expect(proposals.acknowledge(sequence, by: 0b001) == nil) }
        #expect(proposals.acknowledge(1, by: 0b100) == 0b101)
    }

    @Test mutating func trimmingReportsTheMembersThatNeedRepair() {
        propose(x, x, x, x)
        commit(1)
        commit(2, acks: 0b011)
        commit(3, acks: 0b101)
        #expect(trim(tail: 3) == [])
        #expect(proposals.retained == 2..<5)
        #expect(trim(before: 2, tail: 0) == [])
        #expect(trim(tail: 0) == [0b100, 0b010])
        #expect(proposals.retained == 4..<5)
    }

    @Test mutating func sequenceNumbersSurviveCompaction() {
        for _ in 1...301 { propose(x) }
        for sequence in 1...UInt64(300) { commit(sequence) }
        #expect(trim() == [])
        #expect(proposals.retained == 301..<302)
        #expect(proposals[301].operation == 401)
        #expect(violations == [])
    }

    @Test mutating func aHeldWriteDoesNotSupersedeASentWrite() {
        propose(x)
        propose(x, part: .withheld)
        #expect(proposals.lastSequenceByKey == [x: 1])
        proposals.release(2, now: 5)
        #expect(proposals.lastSequenceByKey == [x: 2])
    }

    @Test mutating func onlyUncommittedOperationsAreAbandoned() {
        propose(x, y, x)
        commit(2)
        let (first, second) = (proposals.detachOperations([101, 102]), proposals.detachOperations([101]))
        #expect(first.map { $0.id } == [101])
        #expect(second.isEmpty)
    }

    @Test mutating func invariantsDetectMisuse() {
        propose(x, y)
        proposals.markChosen(1)
        proposals.markChosen(1)
        proposals.dropRecord(2)
        #expect(
            violations == [
                "proposal 1 is chosen without a quorum", "proposal 2 lacks its record",
                "the unchosen count is 0 instead of 1", "a key is in flight without an unchosen proposal",
            ])
    }
}
