import KVPeers
import KVProtocols
import KVReplication
import Testing

@testable import KVNode

@Suite struct LeaderPageMergeTests {
    private var request = ListRequest(prefix: [], after: nil, limit: 2, values: false, localOnly: false)

    private func page(_ names: [String], end: String? = nil, count: Int = 0, isAvailable: Bool = true) -> LeaderReply {
        let entries = names.map { try! Key($0) }.map {
            KeyRecord(key: $0, record: Record(key: $0, version: .zero, value: []))
        }
        let reply = PeerReply.list(
            entries, resumeAfter: end.map { try! Key($0) }, unavailable: isAvailable ? [] : [PartitionID(0)],
            TrimmedParts(keyCount: count))
        return LeaderReply(leader: NodeID(1), partitions: [PartitionID(0)], reply: reply)
    }

    @Test mutating func `a group that several leaders return takes one entry of the page`() {
        request.trimming.delimiter = Array("/".utf8)
        var merge = LeaderPageMerge(request, partitionCount: 1)
        for names in [["a/2", "b/1"], ["a/1", "c"]] { #expect(merge.add(page(names), limit: 2) == []) }
        let reply = merge.reply(incomplete: [])
        #expect(reply.entries.map(\.key.description) == ["a/1", "b/1"] && reply.resumeAfter?.description == "b/1")
        #expect(!merge.mayLackGroups)
        _ = merge.add(page(["a/0"], isAvailable: false), limit: 2)
        #expect(merge.mayLackGroups)
    }

    @Test mutating func `a page is read again only if a leader's share has shortened it`() {
        request.limit = 4
        let cases: [(first: [String], second: [String], isShortened: Bool)] = [
            (["a", "b"], ["c", "d"], true), (["a", "d"], ["b", "c"], true), (["a"], ["b", "c"], false),
        ]
        for (first, second, isShortened) in cases {
            var merge = LeaderPageMerge(request, partitionCount: 1)
            for names in [first, second] { _ = merge.add(page(names, end: names.last), limit: 2) }
            #expect(merge.isShortenedByShare == isShortened, "\(first) \(second)")
        }
        var full = LeaderPageMerge(request, partitionCount: 1)
        _ = full.add(page(["a", "d"], end: "d"), limit: 2)
        _ = full.add(page(["b", "c"]), limit: 2)
        #expect(!full.isShortenedByShare && full.reply(incomplete: []).entries.count == 4)
    }

    @Test mutating func `a count that is retried ends where the second leader stopped`() {
        request.trimming.countsOnly = true
        var merge = LeaderPageMerge(request, partitionCount: 1)
        #expect(merge.add(page([], end: "b", isAvailable: false), limit: 2) == [PartitionID(0)])
        #expect(merge.add(page([], end: "c", count: 7), limit: 2) == [])
        let reply = merge.reply(incomplete: [])
        #expect(reply.keyCount == 7 && reply.resumeAfter?.description == "c")
    }
}
