import KVProtocols
import KVReplication
import KVTransport
import Synchronization
import Testing

@testable import KVNode

@Suite struct ListingTurnTests {
    @Test func `slow pages are spread over turns, in order`() throws {
        let node = try SteppedCore()
        #expect(node.outcome(of: .put("key", bytes: 1))?.isApplied == true)
        let finished = Mutex<[Int]>([])
        let spend = node.spend
        let request = ListRequest(prefix: [], after: nil, limit: 10, values: false, localOnly: true)
        for number in 0..<5 {
            node.core.reads.listLocally(request) { reply in
                #expect(reply.entries.count == 1)
                spend(15)
                finished.withLock { $0.append(number) }
            }
        }
        for count in [2, 4, 5] {
            #expect(finished.withLock { $0 } == Array(0..<count))
            node.skip(0)
        }
    }
}
