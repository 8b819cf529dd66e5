import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// A corrupt record that no other member can supply.
@Suite struct UnansweredDamageTests {
    @Test func `whoever asks for it in vain learns that it is damaged, and others are served`() throws {
        let script = Script(nodes: 1, members: [1])
        script.elect()
        #expect(script.ask(.put(x, "gone"))?.version != nil)
        #expect(script.ask(.put(y, "other"))?.version != nil)
        script.stores[NodeID(1)]?.damage(x, wholly: false)
        let waiting = script.ask(.get(x), at: NodeID(1))
        script.settle()
        #expect(script.answers[waiting] == nil)
        #expect(script.machines[NodeID(1)]?.damagedCount == 1)
        script.step(NodeID(1), .cancel(id: waiting))
        #expect(script.answers[waiting] == .refused(.failed))
        #expect(script.ask(.get(y))?.text == "other")
        #expect(script.ask(.put(x, "new"))?.version != nil)
        #expect(script.ask(.get(x))?.text == "new")
        #expect(script.machines[NodeID(1)]?.damagedCount == 0)
    }
}
