import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// Rules 4 and 14: the follower that forwards a get is the second replica that confirms it.
@Suite struct ForwardedReadTests {
    private var script = Script.verifying()

    private func confirmation(by follower: UInt32 = 2) -> ReadConfirmation? {
        script.machines[NodeID(follower)]?.confirmRead(of: x, to: NodeID(1), store: script.stores[NodeID(follower)]!)
    }

    private func read(_ confirmation: ReadConfirmation?, by follower: UInt32 = 2) -> Outcome? {
        confirmation.flatMap {
            script.machines[NodeID(1)]?.read(
                x, confirmedBy: NodeID(follower), $0, wallMilliseconds: script.wallTime,
                store: script.stores[NodeID(1)]!)
        }
    }

    @Test func `the leader responds without a message`() {
        #expect(read(confirmation()) == .absent)
        script.ask(.put(x, "1"))
        #expect(read(confirmation())?.text == "1")
        script.ask(.delete(x, .none))
        #expect(read(confirmation()) == .absent)
        #expect(script.bag.isEmpty)
    }

    @Test func `a replaced leader is not confirmed`() {
        script.ask(.put(x, "1"))
        var earlier = confirmation()
        script.isolate(1)
        script.handOver(to: 3)
        #expect(script.machines[NodeID(1)]?.isLeading == true)
        #expect(confirmation() == nil)
        earlier?.ballot.counter += 1
        #expect(read(earlier) == nil)
    }

    /// The key has no record, so only the ballots differ.
    @Test func `a confirmation holds only under its ballot`() {
        let earlier = confirmation()
        script.handOver(to: 3)
        script.handOver(to: 1)
        script.run(milliseconds: 1_000)
        #expect(read(confirmation()) == .absent)
        #expect(earlier != nil && read(earlier) == nil)
    }

    @Test mutating func `two of five replicas are not a quorum`() {
        script = Script(
            nodes: 5, members: [1, 2, 3, 4, 5], policy: try! ReplicationPolicy(replicas: 5, write: 3, read: 3))
        script.elect()
        #expect(confirmation() == nil)
    }

    @Test(arguments: [.put(x, "2"), .transact(if: [], [(x, "2")])] as [Operation])
    func `an uncommitted write is not returned`(write: Operation) {
        script.ask(.put(x, "1"))
        script.loses = { if case .accepted = $0.outgoing.message { true } else { false } }
        #expect(script.ask(write) == nil)
        #expect(confirmation() != nil)
        #expect(read(confirmation()) == nil)
    }

    @Test func `an expired key waits for its tombstone`() {
        script.ask(.put(x, value: [1], expiresAt: script.wallTime + 1, .none))
        #expect(read(confirmation())?.version != nil)
        script.wallTime += 1
        #expect(read(confirmation()) == nil)
    }

    @Test(arguments: [true, false], [true, false])
    func `a dropped or reverted record is not returned`(isDropped: Bool, followerLags: Bool) {
        if !isDropped { script.ask(.put(x, "1")) }
        let old = script.record(x, on: 1)
        if followerLags { script.isolate(2) }
        script.ask(.put(x, "2"))
        script.stores[NodeID(1)]?.falsify(x, as: old)
        #expect(confirmation() != nil)
        #expect(read(confirmation()) == nil)
    }
}
