import Foundation
import KVProtocols
import KVSnapshot
import Testing

@testable import KVTransfer

@Suite struct RecordSorterTests {
    @Test(arguments: 1...20, [1, 2_000, 1 << 20])
    func `the last record of each key is visited in key order`(seed: Int, runBytes: Int) throws {
        var state = seed
        func below(_ limit: Int) -> Int {
            state = (state * 1_103_515_245 + 12_345) % (1 << 31)
            return (state >> 8) % limit
        }
        let sorter = RecordSorter(temporaryDirectory: NSTemporaryDirectory(), runBytes: runBytes)
        var expected: [[Key: SnapshotRecord]] = [[:], [:], [:]]
        for _ in 0..<200 {
            let partition = below(3)
            if below(50) == 0 {
                sorter.discard(partition)
                expected[partition] = [:]
            }
            let key = try Key("\(below(30))/\(partition)")
            let value = below(4) == 0 ? nil : [UInt8](repeating: UInt8(below(256)), count: below(9) == 0 ? 20_000 : 2)
            let entry = SnapshotRecord(key: key, record: Record(key: key, version: .zero, value: value))
            try sorter.add([entry], to: partition, counter: nil)
            expected[partition][key] = value == nil ? nil : entry
        }
        var visited: [SnapshotRecord] = []
        try sorter.forEach { visited.append($0) }
        #expect(visited == expected.flatMap(\.values).sorted { $0.key < $1.key })
    }
}
