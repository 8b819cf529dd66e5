import KVProtocols
import Testing

@testable import KVReplication

@Suite struct WaitingOperationsTests {
    private var waiters = WaitingOperations()

    private func read(_ id: UInt64, round: UInt64 = 1, upTo: UInt64 = 0, claimedIn: UInt64 = 0) -> WaitingOperation {
        WaitingOperation(
            id: id, operation: .get(x), wallMilliseconds: 0, round: round, lastSequence: upTo,
            firstClaimRound: claimedIn)
    }

    @Test mutating func removalCoversEveryQueue() {
        waiters.park(read(5, claimedIn: 8), on: y)
        waiters.park(read(4), on: x)
        waiters.awaitConfirmation(read(3, claimedIn: 7))
        waiters.addBarrier(read(2))
        _ = waiters.addPendingRead(.init(id: 1, outcome: .absent, lastAwaitedSequence: 1))
        #expect(waiters.count == 5)
        #expect(waiters.ids == [1, 2, 3, 4, 5])
        #expect(waiters.oldestClaimRound == 7)
        let removed = waiters.remove([1, 2, 3, 4, 9])
        #expect(removed.map { $0.id } == [1, 2, 3, 4])
        #expect(removed.map { $0.key } == [nil, nil, nil, x])
        #expect(waiters.count == 1)
        #expect(waiters.parkedKeys == [y])
        #expect(waiters.oldestClaimRound == 8)
    }

    @Test mutating func restoredOperationsKeepTheirQueuePosition() {
        waiters.park(read(1), on: x)
        let taken = waiters.takeParked(on: x) ?? []
        #expect(waiters.count == 0)
        waiters.park(read(2), on: x)
        waiters.restore(taken, on: x)
        #expect(waiters.count == 2)
        let all = waiters.takeParked(on: x) ?? []
        #expect(all.map { $0.id } == [1, 2])
    }

    @Test mutating func confirmationsReleaseInOrderAcrossCompaction() {
        for id in 1...UInt64(1_500) { waiters.awaitConfirmation(read(id, round: id)) }
        var taken: [UInt64] = []
        for round: UInt64 in [10, 1_200, 1_500] {
            while let waiting = waiters.takeConfirmed(upTo: round) { taken.append(waiting.id) }
            #expect(taken == Array(1...round))
            #expect(waiters.count == 1_500 - taken.count)
        }
    }

    @Test mutating func aBarrierWaitsForItsConfirmationRoundAndEarlierProposals() {
        waiters.addBarrier(read(1, round: 2, upTo: 5))
        #expect(waiters.takeBarriers(confirmedUpTo: 1, before: 6) == [])
        #expect(waiters.takeBarriers(confirmedUpTo: 2, before: 5) == [])
        #expect(waiters.takeBarriers(confirmedUpTo: 2, before: 6) == [1])
        #expect(waiters.count == 0)
    }

    @Test mutating func invariantsDetectMisuse() {
        waiters.park(read(1), on: x)
        waiters.awaitConfirmation(read(1))
        _ = waiters.addPendingRead(.init(id: 2, outcome: .absent, lastAwaitedSequence: 3))
        #expect(
            waiters.checkInvariants(confirmation: ConfirmationRounds(memberCount: 3, now: 0), unchosen: 4..<6) == [
                "operation 1 is queued twice", "operation 1 waits for a round that was not requested",
                "read 2 does not wait for an unchosen proposal",
            ])
    }
}
