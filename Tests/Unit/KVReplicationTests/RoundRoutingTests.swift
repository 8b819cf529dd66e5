import KVProtocols
import KVReplication
import KVSimulator
import Testing

@Suite struct RoundRoutingTests {
    private let script = Script.verifying()

    /// Both followers have just verified a claim, and `y` has not been read yet.
    init() {
        script.ask(.put(x, "1"))
        script.ask(.put(y, "2"))
        script.ask(.get(x))
    }

    private var recipients: [UInt32] { script.bag.map(\.outgoing.to.rawValue) }

    @Test func `a busy leader confirms reads with only one follower`() {
        let id = script.ask(.get(y), at: NodeID(1))
        #expect(recipients == [2])
        script.settle()
        #expect(script.responses[id]?.text == "2")
    }

    @Test func `the other follower confirms when the first is silent`() {
        script.isolate(2)
        let id = script.ask(.get(y), at: NodeID(1))
        script.settle()
        #expect(script.responses[id] == nil)
        script.run(milliseconds: 50)
        #expect(script.responses[id]?.text == "2")
        #expect(script.ask(.get(x))?.text == "1")
    }

    @Test func `a closed link redirects the confirmation round immediately`() {
        script.isolate(2)
        let id = script.ask(.get(y), at: NodeID(1))
        script.step(NodeID(1), .peerLost(NodeID(2)))
        script.settle()
        #expect(script.responses[id]?.text == "2")
    }

    @Test func `a corrupt follower delays no read`() {
        script.stores[NodeID(2)]?.falsify(y, as: nil)
        #expect(script.ask(.get(y))?.text == "2")
        #expect([1, 2, 3].filter(script.isQuarantined) == [2])
    }

    @Test func `a corrupt leader is still detected`() {
        script.stores[NodeID(1)]?.falsify(y, as: nil)
        #expect(script.ask(.get(y)) == .rejected(.electing))
    }

    @Test func `the follower that is skipped for reads still gets heartbeats`() {
        var heartbeats = 0
        script.loses = { parcel in
            if parcel.outgoing.to == NodeID(3) { heartbeats += 1 }
            return false
        }
        for _ in 0..<60 {
            #expect(script.ask(.get(y))?.text == "2")
            script.run(milliseconds: 50)
        }
        #expect((20..<60).contains(heartbeats))
    }
}
