import KVProtocols
import KVSimulator
import Testing

@testable import KVReplication

@Suite struct OperationLimitTests {
    private let keys = (0..<5).map { Key(unchecked: Array("k\($0)".utf8)) }
    private let megabyte = String(repeating: "v", count: 1 << 20)

    private func record(_ text: String, expiresAt: UInt64 = 0) -> Record {
        Record(key: x, version: .zero, value: Array(text.utf8), expiresAt: expiresAt)
    }

    @Test func aTransactionThatReadsTooMuchWritesNothing() {
        let script = Script()
        script.elect()
        for key in keys.dropLast() { script.ask(.put(key, megabyte)) }
        let gets: [Operation] = keys.map { .get($0) }
        let operation = Operation.transaction(
            Transaction(tests: [], then: gets + [.increment(x, by: 1)], otherwise: []))
        #expect(script.ask(operation)?.valueBytes == Transaction.maximumReadBytes)
        script.ask(.put(keys[4], "v"))
        #expect(script.ask(operation) == .rejected(.tooLarge))
        #expect(script.ask(.get(x))?.text == "1")
    }

    @Test func onlyAnExplicitLimitAppliesToASingleValue() {
        var transaction = Transaction(tests: [], then: [], otherwise: [.get(x)])
        for limit in [nil, UInt32(100)] {
            transaction.readLimit = limit
            var loader = TransactionLoader(transaction, wallMilliseconds: 0)
            _ = loader.load(record(String(repeating: megabyte, count: 5)), of: x)
            #expect(loader.isOverLimit == (limit != nil))
        }
    }

    @Test func longValuesThatAreNotReturnedStillAffectComparisonsAndIncrements() {
        let script = Script()
        script.elect()
        script.ask(.put(x, megabyte))
        script.ask(.transact(if: [(x, "x")], [(y, "wrong")]))
        #expect(script.ask(.get(y)) == .absent)
        script.ask(.transact(if: [(x, megabyte)], [(y, "-" + String(repeating: "0", count: 5_000) + "7")]))
        script.ask(.transaction(Transaction(tests: [], then: [.increment(y, by: 1)], otherwise: [])))
        #expect(script.ask(.get(y))?.text == "-6")
        var loader = TransactionLoader(
            Transaction(tests: [], then: [.delete(x, .none)], otherwise: []), wallMilliseconds: 0)
        let kept = loader.load(record(megabyte), of: x)
        #expect(kept.value?.count == 1)
    }

    @Test func oneStepRejectsLargeReadsBeyondItsLimitButNeverAWrite() throws {
        var turn = Turn(try #require(Script().stores[NodeID(1)]))
        let large = Outcome.value(record(megabyte))
        for _ in 0..<129 { turn.respond(0, large) }
        turn.respond(0, .value(record("v")))
        turn.respond(0, .transacted(true, [large, .written(.zero, acks: 2, required: 2, value: nil)]))
        let replies = turn.output.replies
        let rejected = replies.indices.filter { replies[$0].outcome == .rejected(.overloaded) }
        #expect(rejected == [128])
    }

    @Test func anIncrementSetsTheExpiryOnlyWhenItCreatesTheKey() {
        let cases: [(Record?, UInt64, Int64)] = [
            (nil, 900, 1), (record("5", expiresAt: 100), 900, 1), (record("5", expiresAt: 101), 101, 6),
            (record("5"), 0, 6),
        ]
        for (current, expiry, sum) in cases {
            let decision = Decision(.increment(x, by: 1, expiresAt: 900), current: current, wallMilliseconds: 100)
            guard case .write(_, expiry, sum?) = decision else {
                Issue.record("expected \(sum) until \(expiry), got \(decision)")
                continue
            }
        }
    }

    @Test func aTransactionFreesSpaceIfBothBranchesOnlyDelete() {
        func freesSpace(otherwise: Operation) -> Bool {
            Operation.transaction(Transaction(tests: [], then: [.delete(x, .none)], otherwise: [otherwise])).freesSpace
        }
        #expect(freesSpace(otherwise: .get(x)))
        #expect(!freesSpace(otherwise: .put(x, "v")))
        #expect(!freesSpace(otherwise: .increment(x, by: 1)))
    }
}
