import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// A corrupt record that no other member can supply.
@Suite struct PendingCorruptionTests {
    @Test func `a read of an unrecoverable corrupt record fails, and other keys are still served`() throws {
        let script = Script(nodes: 1, members: [1])
        script.elect()
        #expect(script.ask(.put(x, "gone"))?.version != nil)
        #expect(script.ask(.put(y, "other"))?.version != nil)
        script.stores[NodeID(1)]?.corrupt(x, wholly: false)
        let waiting = script.ask(.get(x), at: NodeID(1))
        script.settle()
        #expect(script.responses[waiting] == nil)
        #expect(script.machines[NodeID(1)]?.corruptCount == 1)
        script.step(NodeID(1), .cancel(id: waiting))
        #expect(script.responses[waiting] == .rejected(.failed))
        #expect(script.ask(.get(y))?.text == "other")
        #expect(script.ask(.put(x, "new"))?.version != nil)
        #expect(script.ask(.get(x))?.text == "new")
        #expect(script.machines[NodeID(1)]?.corruptCount == 0)
    }
}
