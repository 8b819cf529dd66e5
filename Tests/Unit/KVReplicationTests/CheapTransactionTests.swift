import KVProtocols
import Testing

@testable import KVReplication
@testable import KVSimulator

/// Blind writes, claims in parts, and `apply` markers.
@Suite struct CheapTransactionTests {
    private let script: Script

    init() {
        var settings = MachineSettings()
        settings.maximumKeysPerVerification = 4
        script = Script(settings: settings)
        for node in script.nodes { script.machines[node]?.verifiesReads = true }
        script.elect()
        // A new leader keeps a change log for the watchers that it may have inherited, and so delays no sync.
        script.run(milliseconds: 3_500)
    }

    /// The messages that node 2 gets while `body` runs.
    private func received(_ body: () -> Void) -> [Message] {
        var messages: [Message] = []
        script.loses = { parcel in
            if parcel.outgoing.to == NodeID(2) { messages.append(parcel.outgoing.message) }
            return false
        }
        body()
        script.loses = { _ in false }
        return messages
    }

    private func claims(in messages: [Message]) -> [[Key]] {
        messages.compactMap { if case .verify(_, let claim) = $0 { claim.keys } else { nil } }
    }

    private func loseMarkers() { script.loses = { if case .apply = $0.outgoing.message { true } else { false } } }

    @Test func `a blind transaction needs one transaction record and one apply message`() throws {
        script.ask(.put(x, "old"))
        let messages = received { #expect(script.ask(.transact(if: [], [(x, "1"), (y, "2")]))?.holds == true) }
        let register = try #require(script.stores[NodeID(2)]?.register.value)
        let first = register.version.sequence - 2
        #expect(messages == [.register(register), .apply(first..<first + 2, mayWait: true)])
        #expect(register.entries[0].expected.map(\.version) == [.zero, .zero])
        #expect(
            [1, 2, 3].map { [script.text(x, on: $0), script.text(y, on: $0)] } == [
                ["1", "2"], ["1", "2"], ["1", "2"],
            ])
    }

    @Test(arguments: [.get(x), .delete(x, .none), .increment(x, by: 1)] as [Operation])
    func `verification is skipped only for keys that are just overwritten`(operation: Operation) {
        let transaction = Transaction(tests: [], then: [operation, .put(y, "1")], otherwise: [.put(x, "2")])
        #expect(claims(in: received { script.ask(.transaction(transaction)) }) == [[x]])
    }

    @Test func `a garbled version of an overwritten key does not undo the transaction`() {
        script.ask(.put(x, "old"))
        let garbled = Version(ballot: script.record(x, on: 1)!.version.ballot, sequence: 1_000_000)
        script.stores[NodeID(1)]?.falsify(x, as: Record(key: x, version: garbled, value: [1]))
        loseMarkers()
        #expect(script.ask(.transact(if: [], [(x, "1"), (y, "2")]))?.holds == true)
        script.loses = { _ in false }
        script.replaceLeader(1, by: 2)
        script.run(milliseconds: 500)
        #expect(script.read(x, y) == ["1", "2"])
    }

    @Test func `many keys are verified in several rounds`() {
        let keys = (10..<20).map { Key(unchecked: Array("k\($0)".utf8)) }
        for key in keys { script.ask(.put(key, key.description)) }
        let messages = received { #expect(script.ask(.read(keys))?.texts == keys.map(\.description)) }
        #expect(claims(in: messages) == [keys[..<4], keys[4..<8], keys[8...]].map(Array.init))
    }

    @Test func `a member without the transaction record does not vote, and gets the writes later`() {
        script.ask(.transact(if: [], [(y, "earlier")]))
        var votes = 0
        script.loses = { parcel in
            if parcel.from == NodeID(3), case .applied = parcel.outgoing.message { votes += 1 }
            return parcel.outgoing.to == NodeID(3) && parcel.register != nil
        }
        #expect(script.ask(.transact(if: [], [(x, "1")]))?.holds == true)
        #expect(votes == 0 && script.text(x, on: 3) == nil)
        script.run(milliseconds: 500)
        #expect(script.text(x, on: 3) == "1")
    }

    @Test func `an apply message does not apply the writes of a later transaction`() {
        var markers: [Script.Parcel] = []
        script.loses = { parcel in
            guard case .apply = parcel.outgoing.message else { return false }
            markers.append(parcel)
            return true
        }
        script.ask(.transact(if: [], [(x, "1")]))
        script.loses = { $0.outgoing.to == NodeID(1) }
        #expect(script.ask(.transact(if: [], [(y, "2")])) == nil)
        #expect(script.listed(on: 2)?.count == 2)
        for marker in markers { script.deliver(marker) }
        #expect(script.text(x, on: 2) == "1" && script.text(y, on: 2) == nil)
    }

    @Test func `a member votes only when the writes are durable`() {
        script.loses = { [script] parcel in
            if case .apply = parcel.outgoing.message { script.stuckDisks = Set(script.nodes) }
            if case .applied = parcel.outgoing.message, parcel.from != NodeID(1) {
                Issue.record("a vote before the sync")
            }
            return false
        }
        #expect(script.ask(.transact(if: [], [(x, "1")]))?.holds == true)
        #expect(script.held[NodeID(2)]?.count == 1)
    }

    @Test func `a read does not wait for a committed transaction's writes, which survive a failover`() {
        loseMarkers()
        #expect(script.ask(.transact(if: [], [(x, "1"), (y, "2")]))?.holds == true)
        #expect(script.ask(.get(x))?.text == "1" && script.read(x, y) == ["1", "2"])
        #expect(script.text(x, on: 2) == nil && script.text(x, on: 3) == nil)
        script.loses = { _ in false }
        script.replaceLeader(1, by: 3)
        script.run(milliseconds: 500)
        #expect(script.read(x, y) == ["1", "2"])
    }

    @Test func `a read still waits for a plain write`() {
        script.loses = { $0.proposes() }
        script.ask(.put(x, "1"))
        #expect(script.ask(.get(x)) == nil && script.read(x, y) == nil)
    }

    @Test func `large writes do not wait for a later sync`() {
        let messages = received { script.ask(.transact(if: [], [(x, String(repeating: "v", count: 100 << 10))])) }
        #expect(messages.contains { if case .apply(_, mayWait: false) = $0 { true } else { false } })
    }

    @Test func `a transaction record returns a range of writes only if it contains all of them`() {
        let ballot = Ballot(counter: 2, node: NodeID(1))
        let entries = [[], [1, 2], [3], [6, 7]].map { (sequences: [UInt64]) in
            let records = sequences.map { Record(key: x, version: Version(ballot: ballot, sequence: $0), value: []) }
            return Register.Entry(expected: [], writes: records.map { KeyRecord(key: x, record: $0) })
        }
        let register = Register(version: Version(ballot: ballot, sequence: 8), entries: entries)
        let ranges: [Range<UInt64>] = [1..<4, 6..<8, 3..<7, 0..<2, 7..<9, 9..<UInt64.max]
        let found = ranges.map { register.writes($0, of: ballot)?.map(\.record.version.sequence) }
        #expect(found == [[1, 2, 3], [6, 7], nil, nil, nil, nil])
        #expect(register.writes(1..<3, of: Ballot(counter: 3, node: NodeID(1))) == nil)
    }
}
