import KVProtocols
import Testing

@testable import KVNode

@Suite struct WatchCheckpointTests {
    @Test func aShortIDAndItsCheckpointGiveTheFullCursor() throws {
        var saved = WatchCursor(cluster: 7, partitions: 16_384)
        let ballot = Ballot(counter: 1 << 61, node: NodeID(2))
        saved.versions = saved.versions.indices.map { Version(ballot: ballot, sequence: UInt64($0)) }
        var cursor = saved
        for index in [0, 1, 300, 16_383] { cursor.versions[index] = Version(ballot: ballot, sequence: 1 << 40) }
        let bytes = cursor.bytes(since: (99, saved))
        let short = try #require(WatchCursor(bytes: bytes))
        #expect(bytes.count < 64 && short.checkpoint == 99)
        #expect(short.fillingMissingVersions(from: saved) == cursor)
        #expect(short.fillingMissingVersions(from: WatchCursor(cluster: 7, partitions: 8)) == nil)
        for length in bytes.indices { #expect(WatchCursor(bytes: Array(bytes.prefix(length))) == nil) }
        #expect(WatchCursor(bytes: bytes.dropLast() + [0x7F]) == nil, "a partition beyond the last")
    }

    @Test func readOnlyTokensDoNotEvictTheCheckpointsOfOthers() {
        var checkpoints = WatchCheckpoints(maximumBytes: 2_000)
        let quiet = [nil, "quiet"].map(WatchCheckpoints.newID)
        for id in quiet { checkpoints.save([1], as: id) }
        let flood = (0..<300).map { WatchCheckpoints.newID(readOnlyToken: "busy\($0 % 5)") }
        for id in flood { checkpoints.save([2], as: id) }
        #expect(quiet.map { checkpoints[$0] } == [[1], [1]])
        #expect(flood.count { checkpoints[$0] != nil } <= 4_000 / 128)
    }

    @Test func checkpointsInUseAreNotEvicted() {
        var checkpoints = WatchCheckpoints(maximumBytes: 2_000)
        for id in 1...100 as ClosedRange<UInt64> {
            checkpoints.save([UInt8(id)], as: id << 8)
            #expect(checkpoints[1 << 8] == [1])
            checkpoints.save([1], as: 1 << 8)
        }
        #expect(checkpoints[2 << 8] == nil && checkpoints[100 << 8] == [100])
    }
}
