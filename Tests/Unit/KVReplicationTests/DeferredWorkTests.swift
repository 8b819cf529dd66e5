import KVProtocols
import KVSimulator
import Testing

@testable import KVReplication

@Suite struct DeferredWorkTests {
    @Test(arguments: [1, 3] as [UInt32]) func aPurgeWaitsUntilEveryMemberHasTimeForBackgroundWork(busy: UInt32) {
        let script = Script()
        script.elect()
        script.ask(.put(x, "a"))
        script.stores[NodeID(busy)]?.hasTimeInTurn = false
        script.ask(.delete(x, .none))
        script.run(milliseconds: 4_000)
        for node in [1, 2, 3] as [UInt32] { #expect(script.record(x, on: node)?.isTombstone == true) }
        script.stores[NodeID(busy)]?.hasTimeInTurn = true
        script.run(milliseconds: 4_000)
        for node in [1, 2, 3] as [UInt32] { #expect(script.record(x, on: node) == nil) }
    }

    @Test(arguments: [true, false]) func `other partitions' purges delay a batch, but cannot starve it`(hasTime: Bool) {
        let script = Script()
        script.elect()
        script.ask(.put(x, "a"))
        script.stores[NodeID(1)]?.hasTimeForPurgeBatch = hasTime
        script.ask(.delete(x, .none))
        script.run(milliseconds: 1_400)
        #expect((script.record(x, on: 1) == nil) == hasTime)
        script.run(milliseconds: 2_000)
        #expect(script.record(x, on: 1) == nil)
    }

    @Test func theRepairOfAMissedPurgeResumesWhenTheLeaderHasTimeForBackgroundWork() {
        let script = Script()
        script.elect()
        script.ask(.put(x, "a"))
        script.ask(.delete(x, .none))
        script.loses = { if case .purge = $0.outgoing.message { $0.outgoing.to == NodeID(2) } else { false } }
        script.run(milliseconds: 3_000)
        script.loses = { _ in false }
        let missed = script.record(x, on: 2)
        #expect(missed?.isTombstone == true)
        script.stores[NodeID(1)]?.hasTimeInTurn = false
        script.run(milliseconds: 30_000)
        #expect(script.record(x, on: 2) == missed)
        script.stores[NodeID(1)]?.hasTimeInTurn = true
        script.run(milliseconds: 4_000)
        for node in [1, 2, 3] as [UInt32] { #expect(script.record(x, on: node) == nil) }
    }
}
