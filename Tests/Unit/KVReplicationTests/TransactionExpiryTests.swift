import KVProtocols
import KVReplication
import KVSimulator
import Testing

@Suite struct TransactionExpiryTests {
    @Test func theExpiredKeysOfATransactionAreDeletedTogether() {
        let script = Script()
        script.elect()
        let keys = (0..<5).map { Key(unchecked: Array("key\($0)".utf8)) }
        for key in keys { script.ask(.put(key, value: [1], expiresAt: script.wallTime + 10, .none)) }
        script.wallTime += 20
        script.loses = { if case .accepted = $0.outgoing.message { $0.from != NodeID(1) } else { false } }
        let transaction = Transaction(tests: keys.map { Transaction.Test($0, .absent) }, then: [], otherwise: [])
        let id = script.ask(.transaction(transaction), at: NodeID(1))
        script.settle()
        #expect(keys.allSatisfy { script.record($0, on: 1)?.isTombstone == true })
        #expect(script.responses[id] == nil)
        script.loses = { _ in false }
        script.run(milliseconds: 500)
        #expect(script.responses[id] == .transacted(true, []))
    }
}
