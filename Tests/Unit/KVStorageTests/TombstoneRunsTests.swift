import KVProtocols
import Testing

@testable import KVStorage

@Suite struct TombstoneRunsTests {
    @Test func `the least recently used run makes way for a new one`() throws {
        var runs = TombstoneRuns(partitions: 4_096)
        try #require(runs.capacityPerPartition == 2)
        func scanTombstones(_ prefix: String) throws {
            let keys = try [key(prefix + "1"), key(prefix + "9")]
            let entries = keys.map { ScanPage.Entry(key: $0, record: record($0, 1, nil)) }
            runs.record((entries, keys.last), of: ScanRequest(partition: PartitionID(0), limit: 2))
        }
        try scanTombstones("a")
        try scanTombstones("b")
        #expect(try runs.skip(in: 0, after: key("a5")) == key("a9"))
        try scanTombstones("c")
        let resumed = try ["a5", "b5", "c5"].map { runs.skip(in: 0, after: try key($0)) }
        #expect(try resumed == ["a9", "b5", "c9"].map(key))
    }
}
