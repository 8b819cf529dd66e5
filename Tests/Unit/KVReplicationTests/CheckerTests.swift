import KVProtocols
import KVReplication
import Testing

@testable import KVSimulator

/// The checker must detect violations in handcrafted histories.
@Suite struct CheckerTests {
    private func version(_ sequence: UInt64) -> Version {
        Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: sequence)
    }

    private func call(_ id: UInt64, _ operation: Operation, _ from: UInt64, _ to: UInt64?, _ outcome: Outcome?) -> Call
    {
        Call(id: id, operation: operation, invoked: from, returned: to, outcome: outcome)
    }

    private func written(_ sequence: UInt64, _ number: Int64? = nil) -> Outcome {
        .written(version(sequence), acks: 2, required: 2, value: number)
    }

    private func value(_ text: String, _ sequence: UInt64) -> Outcome {
        .value(Record(key: x, version: version(sequence), value: Array(text.utf8)))
    }

    private func verdict(_ calls: [Call]) -> LinearizabilityChecker.Verdict { LinearizabilityChecker(calls).check() }

    @Test func aValidHistoryIsAccepted() {
        #expect(
            verdict([
                call(1, .put(x, "1"), 0, 10, written(1)), call(2, .get(x), 11, 12, value("1", 1)),
                call(3, .increment(x, by: 2), 13, 14, written(2, 3)), call(4, .delete(x, .none), 15, 16, written(3)),
                call(5, .get(x), 17, 18, .absent),
            ]) == .linearizable)
    }

    @Test func aStaleReadIsDetected() {
        #expect(
            verdict([
                call(1, .put(x, "1"), 0, 10, written(1)), call(2, .put(x, "2"), 11, 20, written(2)),
                call(3, .get(x), 21, 30, value("1", 1)),
            ]) == .violated)
    }

    @Test func aLostWriteIsDetected() {
        #expect(verdict([call(1, .put(x, "1"), 0, 10, written(1)), call(2, .get(x), 11, 12, .absent)]) == .violated)
    }

    @Test func aRejectedWriteThatBecomesVisibleIsDetected() {
        #expect(
            verdict([
                call(1, .put(x, "1"), 0, 10, .rejected(.timeout)), call(2, .get(x), 11, 12, value("1", 1)),
            ]) == .violated)
    }

    @Test func aWriteWithAnUnknownOutcomeMayBecomeVisibleLateOrNever() {
        let unknown = call(1, .put(x, "1"), 0, 5, .unknown(acked: 1, required: 2))
        #expect(verdict([unknown, call(2, .get(x), 11, 12, .absent)]) == .linearizable)
        let late = [call(2, .get(x), 11, 12, .absent), call(3, .get(x), 13, 14, value("1", 1))]
        #expect(verdict([unknown] + late) == .linearizable)
        #expect(verdict([unknown] + late + [call(4, .get(x), 15, 16, .absent)]) == .violated)
    }

    @Test func manyWritesWithAnUnknownOutcomeAreDecided() {
        let open = (0..<60 as Range<UInt64>).map { id in
            let operation: Operation =
                id < 4 ? .increment(x, by: Int64(id + 1)) : id < 8 ? .delete(x, .none) : .put(x, "\(id)000")
            return call(id, operation, 0, nil, nil)
        }
        let calls =
            open + [call(60, .put(x, "500"), 1, 2, written(1)), call(61, .get(x), 3, 4, value("30007", 4))]
        #expect(verdict(calls + [call(62, .get(x), 5, 6, value("20003", 7))]) == .linearizable)
        // The sums add up to 11, and the increments to 10.
        #expect(verdict(calls + [call(62, .get(x), 5, 6, value("20004", 7))]) == .violated)
    }

    @Test func theSearchAgreesWithTryingEveryOrder() {
        func hasOrder(_ calls: [Call], from state: KeyState) -> Bool {
            guard let deadline = calls.compactMap(\.returned).min() else { return true }
            return calls.contains { next in
                next.invoked <= deadline
                    && LinearizabilityChecker.outcomes(of: next, in: state, maximumWall: 0).contains {
                        hasOrder(calls.filter { $0.id != next.id }, from: $0)
                    }
            }
        }
        var counts: [Bool: Int] = [:]
        for seed in 0..<1_000 as Range<UInt64> {
            var random = Random(seed: seed)
            let calls = (0..<7 as Range<UInt64>).map { id in
                let (start, number): (UInt64, Int) = (random.below(20), 1 + random.below(3))
                let end: UInt64 = start + random.below(6)
                let write: Operation = random.pick([
                    .put(x, "\(number)"), .put(x, "\(number)", .absent), .put(x, "\(number)", .present),
                    .delete(x, .none), .increment(x, by: 1),
                ])
                return random.pick([
                    call(id, write, start, nil, nil), call(id, write, start, nil, nil),
                    call(id, write, start, end, .written(.zero, acks: 2, required: 2, value: nil)),
                    call(id, .get(x), start, end, value("\(number)", 1)), call(id, .get(x), start, end, .absent),
                ])
            }
            let isLinearizable = hasOrder(calls, from: KeyState())
            #expect(verdict(calls) == (isLinearizable ? .linearizable : .violated), "seed \(seed)")
            counts[isLinearizable, default: 0] += 1
        }
        #expect(counts.count == 2 && counts.values.allSatisfy { $0 >= 100 })
    }

    @Test func aRenewedSumIsHalfATransactionUnlessAnIncrementRepeatsIt() {
        func violations(between: [Call], shownAt sequence: UInt64) -> [Violation] {
            let write = Transaction(tests: [], then: [.put(x, "100"), .put(y, "200")], otherwise: [])
            let read = Transaction(tests: [], then: [.get(x), .get(y)], otherwise: [])
            let shown: [Outcome] = [
                value("4", sequence), .value(Record(key: y, version: version(4), value: Array("200".utf8))),
            ]
            return TransactionChecker(
                [
                    call(1, .increment(x, by: 4), 0, 1, written(1, 4)),
                    call(2, .put(x, "4", .renewal(version(1))), 2, 3, written(2)),
                    call(3, .transaction(write), 4, nil, nil),
                    call(9, .transaction(read), 10, 11, .transacted(true, shown)),
                ] + between
            ).violations
        }
        let again = [call(4, .delete(x, .none), 5, 6, written(5)), call(5, .increment(x, by: 4), 7, 8, written(6, 4))]
        #expect(violations(between: again, shownAt: 6).isEmpty)
        #expect(violations(between: [], shownAt: 6).count == 1)
        #expect(violations(between: [call(5, .increment(x, by: 4), 7, nil, nil)], shownAt: 2).count == 1)
    }

    @Test func twoWinnersOfOneCompareAndSwapAreDetected() {
        let base = call(1, .put(x, "1"), 0, 10, written(1))
        #expect(
            verdict([
                base, call(2, .put(x, "2", .version([version(1)])), 11, 20, written(2)),
                call(3, .put(x, "3", .version([version(1)])), 11, 20, written(3)),
            ]) == .violated)
        #expect(verdict([base, call(2, .put(x, "2", .absent), 11, 20, written(2))]) == .violated)
    }

    @Test func aLostIncrementIsDetected() {
        #expect(
            verdict([
                call(1, .increment(x, by: 1), 0, 10, written(1, 1)),
                call(2, .increment(x, by: 1), 0, 10, written(2, 1)),
            ]) == .violated)
    }

    @Test func aDecreasingVersionIsDetected() {
        #expect(
            verdict([
                call(1, .put(x, "1"), 0, 10, written(5)), call(2, .put(x, "2"), 11, 20, written(4)),
            ]) == .violated)
    }

    @Test func aSpuriousCompareAndSwapFailureIsDetected() {
        #expect(
            verdict([
                call(1, .put(x, "1"), 0, 10, written(1)),
                call(2, .put(x, "2", .version([version(1)])), 11, 20, .conditionFailed(current: version(1))),
            ]) == .violated)
    }

    @Test func aTransactionWithoutAResponseMayDeleteAnExpiredValue() {
        let put = call(1, .put(x, value: [49], expiresAt: 100, .none), 0, 10, written(1))
        let later = call(3, .get(x), 21, 30, .absent)
        #expect(HistoryCheck([put, later]).violations.count == 1, "its time is not over there")
        var look = call(2, .transaction(Transaction(tests: [], then: [.get(x)], otherwise: [])), 11, nil, nil)
        look.wallTime = 100
        #expect(HistoryCheck([put, look, later]).violations.isEmpty)
    }

    @Test func anExpiredValueMustNotReappear() {
        let put = call(1, .put(x, value: [49], expiresAt: 100, .none), 0, 10, written(1))
        var gone = call(2, .get(x), 11, 12, .absent)
        #expect(verdict([put, gone]) == .violated)
        gone.wallTime = 100
        #expect(verdict([put, gone]) == .linearizable)
        #expect(verdict([put, gone, call(3, .get(x), 13, 14, value("1", 1))]) == .violated)
    }
}
