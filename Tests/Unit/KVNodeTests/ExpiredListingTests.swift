import KVPeers
import KVProtocols
import KVReplication
import KVStorage
import Synchronization
import Testing

@testable import KVNode

@Suite struct ExpiredListingTests {
    private final class Replies: Sendable {
        let last = Mutex<ListReply?>(nil)
    }

    /// The records bypass the state machine, so background expiry does not know them.
    @Test(arguments: [false, true]) func `pages commit the expiry of the keys that they omit, a few at a time`(
        isDiskFull: Bool
    ) throws {
        let node = try SteppedCore()
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: 1)
        let keys: [Key] = try (10_000..<12_500).map { try Key("key\($0)") }
        for key in keys {
            let record = Record(key: key, version: version, value: [1], expiresAt: key == keys.last ? 0 : 1)
            node.storage.put(SteppedCore.partition, key, record, replacing: nil)
        }
        node.run()
        if isDiskFull {
            node.core.turn([.storage(.flushFailed(StorageError(.full, "the disk is full")))])
            node.setFreeBytes(0)
        }
        var request = ListRequest(prefix: [], after: nil, limit: 10, values: false, localOnly: false)
        var (listed, pageCount): ([Key], Int) = ([], 0)
        repeat {
            let page = try list(request, on: node)
            try #require(page.incomplete.isEmpty)
            (listed, pageCount, request.after) = (listed + page.entries.map(\.key), pageCount + 1, page.resumeAfter)
            let omitted = keys.dropLast().filter { $0 <= page.resumeAfter ?? $0 }
            #expect(try omitted.allSatisfy { try node.storage.read(SteppedCore.partition, $0)?.isTombstone != false })
        } while request.after != nil
        #expect(listed == keys.suffix(1))
        #expect(pageCount == 3)
        #expect(node.core.disk.rejectsWrites == isDiskFull)
    }

    @Test func `a page ends before the first expiry that it could not commit in time`() throws {
        let node = try SteppedCore()
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: 1)
        for (name, expiresAt): (String, UInt64) in [("a", 0), ("b", 1), ("c", 0)] {
            let key = try Key(name)
            let record = Record(key: key, version: version, value: [1], expiresAt: expiresAt)
            node.storage.put(SteppedCore.partition, key, record, replacing: nil)
        }
        var page: LocalReads.KeyPage?
        let request = ListRequest(keysWith: [], after: nil, limit: 10)
        node.core.reads.list(SteppedCore.partition, request, liveAt: node.core.context.wallTime) {
            page = try? $0.get()
        }
        node.skip(1_000)
        #expect(try page?.keys == [Key("a")])
        #expect(try page?.resumeAfter == Key("a"))
    }

    private func list(_ request: ListRequest, on node: SteppedCore) throws -> ListReply {
        let replies = Replies()
        node.core.listings.list(request, deadline: node.core.context.now + 2_000) { reply in
            replies.last.withLock { $0 = reply }
        }
        for _ in 0..<300 where replies.last.withLock({ $0 == nil }) { node.skip(10) }
        return try #require(replies.last.withLock { $0 })
    }
}
