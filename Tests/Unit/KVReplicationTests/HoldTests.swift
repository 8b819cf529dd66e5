import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// Rule 16: a hold hides the later writes in its range, or reports that it has not.
@Suite struct HoldTests {
    private let script = Script()
    private let leader = NodeID(1)

    init() {
        script.elect()
        script.ask(.put(x, "old"))
    }

    @discardableResult
    private func hold(_ id: UInt64 = 1, _ range: HeldRange = HeldRange(prefix: x.bytes)) -> PartitionCut? {
        script.machines[leader]?.beginHold(id, range, until: script.now + 100)
    }

    /// Ends the hold. Returns whether the proposals before it are committed, or `nil` if it was broken.
    private func release(_ id: UInt64 = 1) -> Bool? {
        let end = script.machines[leader]?.endHold(id)
        script.step(leader, .releaseCommits)
        script.settle()
        return if case .intact(let isCommitted)? = end { isCommitted } else { nil }
    }

    private func start(_ operation: Operation) -> UInt64 {
        defer { script.settle() }
        return script.ask(operation, at: leader)
    }

    @Test func `a held write is stored, but no client learns of it until the hold ends`() {
        hold()
        let ids = [.put(x, "new"), .get(x), .put(x, "other", .absent)].map(start)
        #expect(script.record(x, on: 2)?.value == Array("new".utf8))
        #expect(script.ask(.put(y, "outside"))?.version != nil)
        #expect(ids.allSatisfy { script.responses[$0] == nil })
        #expect(script.machines[leader]?.checkInvariants() == [])
        #expect(release() == true)
        #expect(script.responses[ids[0]]?.version != nil)
        #expect(script.responses[ids[1]]?.text == "new")
        #expect(script.responses[ids[2]] != nil)
    }

    @Test func `the range excludes its start and includes its end`() {
        hold(1, HeldRange(prefix: [], after: x, through: y))
        #expect(script.ask(.put(x, "before")) != nil)
        #expect(script.ask(.put(Key(unchecked: y.bytes + [1]), "after")) != nil)
        #expect(script.ask(.delete(y, .none)) == nil)
    }

    @Test func `a write waits only for the holds that are older than it`() {
        hold(1)
        let write = start(.put(x, "new"))
        hold(2)
        #expect(release(1) == true)
        #expect(script.responses[write]?.version != nil)
        #expect(release(2) == true)
    }

    @Test func `an uncommitted write from before the cut is reported`() {
        script.loses = { $0.proposes(x) }
        _ = start(.put(x, "new"))
        hold()
        #expect(release() == false)
    }

    @Test func `after the limit a write commits and breaks the hold, but an unused hold stays intact`() {
        hold(1)
        hold(2, HeldRange(prefix: y.bytes))
        let write = start(.put(x, "new"))
        script.run(milliseconds: 80)
        #expect(script.responses[write] == nil)
        script.run(milliseconds: 20)
        #expect(script.responses[write]?.version != nil)
        #expect(release(1) == nil)
        #expect(release(2) == true)
    }

    @Test func `a transaction is held if it follows the cut and writes in the range`() {
        let earlier = script.ask(.transact(if: [], [(x, "earlier")]), at: leader)
        #expect(script.machines[leader]?.withheldWrites[x]?.value == Array("earlier".utf8))
        hold()
        script.settle()
        #expect(script.responses[earlier]?.holds == true)
        #expect(script.ask(.transact(if: [(x, "earlier")], [(y, "outside")]))?.holds == true)
        let later = start(.transact(if: [], [(y, "later"), (x, "later")]))
        #expect(script.responses[later] == nil)
        #expect(release() == true)
        #expect(script.responses[later]?.holds == true)
    }

    @Test func `a superseded write that inherits its votes is held too`() {
        hold()
        script.loses = { $0.proposes(x) }
        let first = start(.put(x, "first"))
        script.loses = { _ in false }
        _ = start(.put(x, "second"))
        script.step(leader, .peerBack(NodeID(2)))
        script.run(milliseconds: 60)
        #expect(script.responses[first] == nil)
        #expect(release() == true)
        #expect(script.responses[first]?.version != nil)
    }

    @Test(arguments: [Input.resign, .versionFloor(1_000)])
    func `a leader that steps down on purpose first acknowledges its held writes`(input: Input) {
        hold()
        let write = start(.put(x, "new"))
        script.step(leader, input)
        #expect(script.responses[write]?.version != nil)
        #expect(release() == nil)
    }

    @Test func `a follower confirms a cut only until it has promised another ballot`() throws {
        var cut = try #require(hold())
        func confirms(_ cut: PartitionCut) -> Bool? {
            script.machines[NodeID(2)]?.confirms(cut, isStateDurable: script.stores[NodeID(2)]!.isStateDurable)
        }
        #expect(confirms(cut) == true)
        cut.epoch += 1
        #expect(confirms(cut) == false)
        cut.epoch -= 1
        script.isolate(1)
        script.handOver(to: 3)
        #expect(confirms(cut) == false)
        #expect(script.machines[NodeID(2)]?.beginHold(2, HeldRange(prefix: []), until: .max) == nil)
    }
}
