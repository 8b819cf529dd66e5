import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// A member counts only for the records that it can read.
@Suite struct CorruptMemberTests {
    @Test func aBogusVersionIsNotMistakenForANewerRecord() {
        let script = Script()
        script.elect()
        script.ask(.put(x, "old"))
        script.stores[NodeID(2)]?.makeUpVersion(of: x)
        script.stuckDisks = [NodeID(3)]
        let id = script.ask(.put(x, "new"), at: NodeID(1))
        script.settle()
        #expect(script.responses[id]?.version != nil)
        #expect(script.record(x, on: 2)?.value == Array("new".utf8))
    }

    @Test func aLateRecordDoesNotReplaceACorruptNewerOne() {
        let script = Script()
        script.elect()
        // Node 3 gets neither write. Node 2's response to the first is lost, and the second is chosen by nodes 1 and 2.
        var accepts = 0
        script.loses = { parcel in
            switch parcel.outgoing.message {
            case .accept: return parcel.outgoing.to == NodeID(3)
            case .accepted(sequence: 1): return parcel.from == NodeID(2)
            default: return false
            }
        }
        let first = script.ask(.put(x, "first"), at: NodeID(1))
        let second = script.ask(.put(x, "second"), at: NodeID(1))
        script.settle()
        #expect(script.responses[second]?.version != nil)
        script.stores[NodeID(2)]?.corrupt(x, wholly: true)
        script.loses = { parcel in
            if case .accept(_, let record) = parcel.outgoing.message, record.version.sequence == 1 { accepts += 1 }
            return parcel.outgoing.to == NodeID(3)
        }
        script.run(milliseconds: 1_000)
        #expect(accepts == 0, "the replaced proposal was sent again")
        #expect(script.record(x, on: 2).map { $0.value == Array("second".utf8) } ?? true)
        // A member with the newer record has nothing older to store, so the first write is done, too.
        #expect(script.responses[first]?.version != nil)
    }

    /// This holds however few changes are remembered for walks.
    @Test(arguments: [512, 0])
    func aCorruptRecordIsNotReplacedByAVersionThatTheMemberKnowsIsOlder(recentChanges: Int) {
        var settings = MachineSettings()
        settings.recentChanges = recentChanges
        let script = Script(settings: settings)
        script.elect()
        var late: Script.Parcel?
        script.loses = { parcel in
            if case .accept = parcel.outgoing.message, parcel.outgoing.to == NodeID(2), late == nil {
                late = parcel
                return true
            }
            return false
        }
        _ = script.ask(.put(x, "first"), at: NodeID(1))
        script.settle()
        _ = script.ask(.put(x, "second"), at: NodeID(1))
        script.settle()
        #expect(script.record(x, on: 2)?.value == Array("second".utf8))
        script.stores[NodeID(2)]?.corrupt(x, wholly: true)
        script.loses = { _ in true }
        if let late {
            script.step(NodeID(2), .message(from: NodeID(1), late.outgoing.header, late.outgoing.message))
        }
        #expect(script.record(x, on: 2) == nil)
    }

    @Test func aSingleNodeWithAFullDiskServesReadsButAcknowledgesNoWrite() {
        let script = Script(nodes: 1, members: [1])
        script.elect()
        #expect(script.ask(.put(x, "a"))?.version != nil)
        script.stuckDisks = [NodeID(1)]
        script.run(milliseconds: 5_000)
        #expect(script.ask(.get(x))?.text == "a")
        let write = script.ask(.put(y, "b"), at: NodeID(1))
        script.run(milliseconds: 5_000)
        #expect(script.responses[write]?.version == nil)
    }
}
