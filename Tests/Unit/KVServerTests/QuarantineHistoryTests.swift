import KVProtocols
import Testing

@testable import KVServer

@Suite struct QuarantineHistoryTests {
    @Test func `only the third quarantine of the same partition counts as recurring corruption`() {
        var history = QuarantineHistory()
        let reports: [([UInt16], UInt64)] = [([1], 1), ([1], 1), ([1, 2, 3], 3), ([], 3), ([2], 4), ([2], 5)]
        let found = reports.map { partitions, count in
            history.recurringPartition(
                in: CorruptionReport(quarantined: Set(partitions.map { PartitionID($0) }), quarantines: count))
        }
        #expect(found == [nil, nil, nil, nil, nil, PartitionID(2)])
    }
}
