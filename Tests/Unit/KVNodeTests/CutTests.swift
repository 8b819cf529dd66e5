import KVPeers
import KVProtocols
import KVReplication
import Synchronization
import Testing

@testable import KVNode

/// A leader's side of the two rounds. The cluster simulation tests them together with their coordinator.
@Suite struct CutTests {
    private final class Reply: Sendable {
        let value = Mutex<PeerReply?>(nil)
    }

    private let node: SteppedCore

    init() throws { node = try SteppedCore() }

    private func send(_ request: PeerRequest) -> Reply {
        let reply = Reply()
        node.core.peerRequests.sendRequest(NodeID(1), request, deadline: node.core.context.now + 1_000) { received in
            reply.value.withLock { $0 = received }
        }
        return reply
    }

    /// Runs round 1. Returns the hold's ID, or `nil` if the node took no cut.
    private func hold(limit: UInt32 = 100, entries: UInt32 = 10) -> UInt64? {
        let subject = HoldSubject.page(prefix: [], after: nil, limit: entries, values: true, ListTrimming())
        let reply = send(.hold([SteppedCore.partition], limit: limit, subject))
        node.core.reads.endTurn()
        guard case .held(let id, let held)? = reply.value.withLock({ $0 }), !held.isEmpty else { return nil }
        return id
    }

    private func release(_ id: UInt64?) -> HoldResult? {
        let reply = send(.release(HoldRelease(hold: id)))
        node.run()
        return if case .released(let result)? = reply.value.withLock({ $0 }) { result } else { nil }
    }

    @Test func `a page has the uncommitted transactions from before its cut, and nothing later`() throws {
        for key in ["a", "b", "d"] { #expect(node.outcome(of: .put(key, bytes: 1))?.isApplied == true) }
        _ = node.begin(
            .all(.delete(try Key("a"), .none), .put("b", bytes: 2), .put("c", bytes: 3), .put("e", bytes: 4)))
        let id = hold()
        let later = node.begin(.put("f", bytes: 1))
        node.run()
        #expect(later() == nil)
        let result = try #require(release(id))
        #expect(result.intact == [SteppedCore.partition])
        #expect(result.page?.entries.map(\.key) == (try ["b", "c", "d", "e"].map { try Key($0) }))
        #expect(result.page?.entries.map(\.record.value?.count) == [2, 3, 1, 4])
        #expect(later()?.isApplied == true)
        #expect(release(id)?.intact == [], "a repeated release must not pass")
    }

    @Test func `only the keys that the page covers are held`() {
        for key in ["a", "c", "e"] { _ = node.outcome(of: .put(key, bytes: 1)) }
        let id = hold(limit: 400, entries: 2)
        #expect(node.outcome(of: .put("d", bytes: 1))?.isApplied == true)
        #expect(node.outcome(of: .put("b", bytes: 1)) == nil)
        #expect(release(id)?.intact == [SteppedCore.partition])
    }

    @Test func `the core's timer ends a write's wait, whatever limit was requested`() {
        let (id, limit) = (hold(limit: .max), NodeHolds.maximumLimit(node.core.context.settings))
        let write = node.begin(.put("a", bytes: 1), timeout: 5_000)
        node.run()
        node.skip(limit - 53)
        #expect(write() == nil)
        #expect(node.core.millisecondsUntilNextTurn == 3)
        node.skip(3)
        #expect(write()?.isApplied == true)
        #expect(release(id)?.broken == [SteppedCore.partition])
    }

    @Test func `holds that are never released are limited in number and in time`() {
        for _ in 0..<NodeHolds.maximumCount { #expect(hold() != nil) }
        #expect(hold() == nil)
        node.run(for: 100)
        #expect(hold() != nil)
        #expect(node.core.holds.count == NodeHolds.maximumCount)
        node.run(for: 100 + NodeHolds.retentionMilliseconds)
        #expect(node.core.holds.count == 0)
    }
}
