import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// A record is found to be corrupt although no client has requested it.
@Suite struct FoundCorruptionTests {
    private func script(members: [UInt32] = [1, 2, 3]) -> Script {
        let script = Script(nodes: members.count, members: members)
        script.elect()
        #expect(script.ask(.put(x, "kept"))?.version != nil)
        #expect(script.ask(.put(y, "other"))?.version != nil)
        return script
    }

    private func isWhole(_ script: Script, _ node: UInt32) -> Bool {
        script.record(x, on: node)?.value == Array("kept".utf8)
    }

    @Test(arguments: [true, false])
    func `a leader that finds its record corrupt fetches it from its peers immediately`(wholly: Bool) throws {
        let script = script()
        let version = try #require(script.record(x, on: 1)?.version)
        script.stores[NodeID(1)]?.corrupt(x, wholly: wholly)
        #expect(!isWhole(script, 1))
        script.step(NodeID(1), .corruptRecord(x))
        script.settle()
        #expect(isWhole(script, 1))
        #expect(script.record(x, on: 1)?.version == version, "nothing was written anew")
        // The digest still has the version that could not be read.
        if wholly { script.rebuild(1) }
        #expect(script.stores[NodeID(1)]?.digest == script.stores[NodeID(2)]?.digest)
        #expect(script.ask(.get(x))?.text == "kept")
    }

    @Test(arguments: [1, 2] as [UInt32])
    func `a corruption report for an intact or absent record is ignored`(node: UInt32) {
        let script = script()
        script.step(NodeID(node), .corruptRecord(x))
        script.step(NodeID(node), .corruptRecord(Key(unchecked: Array("nothing".utf8))))
        script.step(NodeID(node), .turnEnd)
        #expect(script.bag.isEmpty)
    }

    @Test func `a member that finds its record corrupt is brought up to date by its leader's next comparison`() {
        let script = script()
        script.stores[NodeID(2)]?.corrupt(x, wholly: false)
        script.stores[NodeID(2)]?.scrub()
        script.step(NodeID(2), .corruptRecord(x))
        #expect(script.bag.isEmpty, "a member says nothing by itself")
        script.run(milliseconds: 17 * script.settings.electionTimeout)
        #expect(isWhole(script, 2))
        #expect(script.stores[NodeID(1)]?.digest == script.stores[NodeID(2)]?.digest)
    }

    @Test func `a leader with a corrupt record serves intact records while it waits for its peers`() {
        let script = script()
        script.stores[NodeID(1)]?.corrupt(x, wholly: false)
        script.loses = { $0.outgoing.message.isAboutRecords }
        script.step(NodeID(1), .corruptRecord(x))
        script.run(milliseconds: 500)
        #expect(!isWhole(script, 1))
        #expect(script.ask(.get(y))?.text == "other")
        let waiting = script.ask(.get(x), at: NodeID(1))
        script.settle()
        #expect(script.responses[waiting] == nil, "what is damaged is not shown, and not taken for absent")
        script.loses = { _ in false }
        script.run(milliseconds: 500)
        #expect(isWhole(script, 1))
        #expect(script.responses[waiting]?.text == "kept")
    }

    @Test func `a repeated corruption report sends no duplicate queries`() {
        let script = script()
        script.stores[NodeID(1)]?.corrupt(x, wholly: false)
        script.step(NodeID(1), .corruptRecord(x))
        let asked = script.bag.count
        #expect(asked == 2)
        script.step(NodeID(1), .corruptRecord(x))
        #expect(script.bag.count == asked)
    }

    @Test func `a corrupt record that has since been overwritten is not requested from peers`() {
        let script = script()
        script.stores[NodeID(1)]?.corrupt(x, wholly: false)
        _ = script.ask(.put(x, "newer"), at: NodeID(1))
        let sent = script.bag.count
        script.step(NodeID(1), .corruptRecord(x))
        #expect(script.bag.count == sent)
        script.settle()
        #expect(script.ask(.get(x))?.text == "newer")
    }

    @Test func `a single member sends no queries for a corrupt record, which stays unknown`() {
        let script = script(members: [1])
        script.stores[NodeID(1)]?.corrupt(x, wholly: false)
        script.step(NodeID(1), .corruptRecord(x))
        script.step(NodeID(1), .turnEnd)
        #expect(script.bag.isEmpty)
        let read = script.ask(.get(x), at: NodeID(1))
        script.run(milliseconds: 5_000)
        #expect(script.responses[read] == nil, "neither a value nor its absence is known")
        #expect(script.ask(.get(y))?.text == "other")
    }
}

extension Message {
    /// Queries about single keys, and the messages that follow from them.
    fileprivate var isAboutRecords: Bool {
        switch self {
        case .query, .queryResult, .copy, .copied: true
        default: false
        }
    }
}
