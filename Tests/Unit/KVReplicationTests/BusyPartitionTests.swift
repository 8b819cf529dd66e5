import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// Progress while a partition never has a quiet moment.
@Suite struct BusyPartitionTests {
    private static func transaction(_ operations: [Operation]) -> Operation {
        .transaction(Transaction(tests: [], then: operations, otherwise: []))
    }

    /// Submits the load, and delivers only the messages that were sent before: writes are always in flight.
    private func pump(_ script: Script, _ load: [Operation], rounds: Int) {
        for _ in 0..<rounds {
            let parcels = script.bag
            script.bag = []
            for operation in load { _ = script.ask(operation, at: NodeID(1)) }
            parcels.forEach(script.deliver)
            script.now += 20
            for node in script.nodes { script.step(node, .tick) }
        }
    }

    @Test(
        arguments: [
            .get(x), .put(x, "1", .absent), .put(x, "1"), transaction([.get(x), .get(y)]),
            transaction([.put(x, "1"), .put(y, "1")]),
        ] as [Operation],
        [[.put(x, "1"), .put(y, "1")], [transaction([.put(x, "1")]), transaction([.put(y, "1")])]] as [[Operation]])
    func `an operation on hot keys is not starved`(operation: Operation, load: [Operation]) throws {
        let script = Script.verifying()
        pump(script, load, rounds: 5)
        let id = script.ask(operation, at: NodeID(1))
        pump(script, load, rounds: 15)
        let outcome = try #require(script.responses[id])
        #expect(!outcome.isRejected && !outcome.isUnknown && outcome != .absent)
        script.settle()
        #expect(script.responses.count == Int(script.nextOperation))
    }

    @Test func `a put does not overtake an increment that waits for verification`() {
        let script = Script.verifying()
        let increment = script.ask(.increment(x, by: 1), at: NodeID(1))
        script.ask(.put(x, "10"))
        #expect(script.responses[increment]?.number == 1)
        #expect(script.ask(.get(x))?.text == "10")
    }

    @Test func `tombstones are purged while transactions run`() {
        let script = Script()
        script.elect()
        let keys = (0..<600).map { Key(unchecked: Array("job\($0)".utf8)) }
        for key in keys { script.ask(.delete(key, .none)) }
        pump(script, [Self.transaction([.put(x, "1")])], rounds: 100)
        for node in [1, 2, 3] as [UInt32] { #expect(keys.count { script.record($0, on: node) != nil } == 0) }
    }

    @Test func `a tombstone is kept while the last committed transaction record lists its key`() {
        let script = Script.verifying()
        script.ask(Self.transaction([.put(x, "1")]))
        script.ask(.delete(x, .none))
        script.loses = { if case .register = $0.outgoing.message { true } else { false } }
        script.ask(Self.transaction([.put(y, "1")]))
        script.run(milliseconds: 3_000)
        script.crash(NodeID(1))
        script.loses = { _ in false }
        script.run(milliseconds: 3_000)
        #expect(script.ask(.get(x)) == .absent)
    }
}
