import KVProtocols
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct OverlaySortingTests {
    /// Few different bytes and lengths, so that keys share prefixes, are prefixes of other keys, and end in zeros.
    @Test(arguments: [[], Array("a beginning/".utf8), [0, 0, 0, 0, 0, 0, 0, 0, 0]])
    func `entries are returned in key order, whatever prefixes the keys share`(beginning: [UInt8]) {
        var random = Randomness(11)
        for _ in 0..<300 {
            var partition = OverlayPartition()
            var keys: Set<[UInt8]> = []
            for _ in 0...Int.random(in: 0..<40, using: &random) {
                let end = (0..<Int.random(in: 0..<12, using: &random)).map { _ in
                    UInt8.random(in: 0..<3, using: &random)
                }
                let bytes = beginning + end
                if bytes.isEmpty { continue }
                keys.insert(bytes)
                _ = partition.entries.set(OverlayKey(Key(unchecked: bytes)), .purged)
            }
            let sorted = partition.sorted().map(\.key.key.bytes)
            #expect(sorted == keys.sorted { $0.lexicographicallyPrecedes($1) })
        }
    }

    @Test func `keys of several kinds with long prefixes are returned in order`() {
        var random = Randomness(12)
        let prefixes = ["{a}!p/0123456789abcdef/", "{a}!p/0123456789abcdee/", "{a}0/key:00000000", "{a}0/", "b"]
        var partition = OverlayPartition()
        var keys = Set((0..<40).map { Array("{a}0/key".utf8) + [UInt8](repeating: 0, count: $0) })
        for index in 0..<3_000 {
            keys.insert(Array("\(prefixes[index % 5])\(Int.random(in: 0..<100_000, using: &random))".utf8))
        }
        for bytes in keys { _ = partition.entries.set(OverlayKey(Key(unchecked: bytes)), .purged) }
        #expect(partition.sorted().map(\.key.key.bytes) == keys.sorted { $0.lexicographicallyPrecedes($1) })
    }

    @Test func `entries beyond the first table are found and replaced`() {
        let keys = (0..<OverlayEntries.maxUnshardedCount + 5_000).map {
            OverlayKey(Key(unchecked: Array("\($0)".utf8)))
        }
        let value = OverlayEntry.record(Record(key: keys[0].key, version: .zero, value: [1]))
        var entries = OverlayEntries()
        #expect(keys.allSatisfy { entries[$0] == nil && entries.set($0, .purged) == nil })
        #expect(keys.allSatisfy { entries.set($0, value)?.isDelete == true && entries[$0]?.valueBytes == 1 })
        #expect(entries.count == keys.count)
        #expect(Set(entries.all.map(\.key)) == Set(keys))
    }

    @Test func `the index pages through many keys in order, without ever sorting all of them`() {
        var (index, random) = (OverlayIndex(), SplitMix64(seed: 1))
        let keys = (10_000..<50_000).map { Key(unchecked: Array("\($0)".utf8)) }
        for (count, key) in keys.shuffled(using: &random).enumerated() {
            index.add(key)
            if count % 97 == 0, count < 9_000 { _ = index.keys(after: nil, prefix: [], limit: 1) }
        }
        #expect(index.runs.count < 12 && index.runs.allSatisfy { $0.count <= 16_384 })
        var found: [Key] = []
        while case let page = index.keys(after: found.last, prefix: Array("2".utf8), limit: 999), !page.isEmpty {
            #expect(page.count == min(999, 10_000 - found.count))
            found += page
        }
        #expect(found == Array(keys[10_000..<20_000]))
    }
}
