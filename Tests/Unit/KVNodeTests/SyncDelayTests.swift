import KVProtocols
import KVReplication
import Testing

@testable import KVNode
@testable import KVStorage

@Suite struct SyncDelayTests {
    private func output(_ messages: Message..., mayWait: Bool = true) -> Output {
        var output = Output()
        let header = Header(epoch: 1, ballot: .zero, purgeEpoch: 0)
        output.afterPersist = messages.map { Outgoing(to: NodeID(2), header: header, message: $0) }
        output.mayWait = mayWait
        return output
    }

    @Test func `applied writes wait four milliseconds for a sync, however many follow`() {
        var delay = SyncDelay()
        delay.update(output(.applied(1..<3)), stagedAfter: 0, upTo: 2, now: 100)
        delay.update(output(.applied(3..<4)), stagedAfter: 2, upTo: 3, now: 103)
        #expect([103, 104].map { delay.shouldSync(appended: 3, now: $0) } == [false, true])
    }

    @Test func `all other writes are committed immediately`() {
        let others: [(Output, before: UInt64, appended: UInt64)] = [
            (output(.applied(1..<3), mayWait: false), 0, 2),
            (output(.applied(1..<3), .accepted(sequence: 3)), 0, 2),
            (output(.applied(1..<3)), 1, 2),
            (output(.applied(1..<3)), 0, 3),
        ]
        for (output, before, appended) in others {
            var delay = SyncDelay()
            delay.update(output, stagedAfter: before, upTo: 2, now: 100)
            let isDue = delay.shouldSync(appended: appended, now: 100)
            #expect(isDue)
        }
    }

    @Test func `consecutive transactions take one sync each`() throws {
        let node = try SteppedCore()
        // A new leader keeps a change log for the watchers that it may have inherited.
        node.run(for: 3_500)
        let before = node.storage.journal.metrics.syncCount
        for _ in 0..<10 {
            let outcome = node.begin(.all(.put("{t}a", bytes: 1), .put("{t}b", bytes: 1)))
            for _ in 0..<3 { node.skip(0) }
            #expect(outcome()?.isApplied == true)
        }
        #expect(node.storage.journal.metrics.syncCount - before == 10)
        node.run()
        #expect(node.storage.durablePosition == node.storage.appendedPosition)
    }
}
