import KVProtocols
import KVReplication
import KVStorage
import KVPeers
import Synchronization
import Testing

@testable import KVNode

@Suite struct ListingTurnTests {
    @Test(arguments: [nil, 50]) func `a page ends after many purged keys`(keptEvery: Int?) throws {
        let node = try SteppedCore()
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: 1)
        var kept: [Key] = []
        for number in 10_001...15_000 {
            let key = try Key("key\(number)")
            node.storage.put(SteppedCore.partition, key, Record(key: key, version: version, value: [1]), replacing: nil)
            if number.isMultiple(of: keptEvery ?? 15_000) {
                kept.append(key)
            } else {
                node.storage.purge(SteppedCore.partition, key, replacing: version)
            }
        }
        let request = { ListRequest(keysWith: [], after: $0, limit: 1_000) }
        let first = try #require(node.core.reads.listBlocking(SteppedCore.partition, request(nil), liveAt: 0))
        let resumeAfter = try #require(first.resumeAfter)
        let second = try #require(node.core.reads.listBlocking(SteppedCore.partition, request(resumeAfter), liveAt: 0))
        #expect(first.keys + second.keys == kept)
        #expect(second.resumeAfter == nil)
    }

    @Test(arguments: [1, 256]) func `a key scan examines no more than it is charged for`(limit: Int) throws {
        let node = try SteppedCore()
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: 1)
        for number in 10_001...15_000 {
            let key = try Key("key\(number)")
            node.storage.put(SteppedCore.partition, key, Record(key: key, version: version, value: nil), replacing: nil)
        }
        let page = node.core.reads.listBlocking(
            SteppedCore.partition, ListRequest(keysWith: [], after: nil, limit: limit), liveAt: 0)
        #expect(try page?.resumeAfter == Key("key\(10_000 + KeyScan.maximumEntries(forLimit: limit))"))
    }

    @Test func `slow pages are spread over event loop turns, in order`() throws {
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
