import Foundation
import KVBackendBench
import KVBackends
import KVProtocols
import KVTestSupport
import Testing

@Suite struct CompareDataTests {
    private func entries(_ data: CompareData) -> [Key: [UInt8]] {
        Dictionary(uniqueKeysWithValues: (0..<data.keyCount).map { data.entry($0) }.map { ($0.key, $0.value) })
    }

    /// Every tenth value is large.
    private func sample(_ numbers: some Sequence<Int>, keys: Int, bytes: Int) throws -> CompareData {
        var sampler = try CompareSampler(keys: keys, bytes: bytes)
        var peak = 0
        for number in numbers {
            sampler.add(try Key("k\(number)"), [UInt8](repeating: 7, count: number % 10 == 0 ? 1000 : 10))
            peak = max(peak, sampler.heldBytes)
        }
        #expect(peak <= bytes + bytes / 4)
        let data = sampler.finish()
        return try #require(data)
    }

    @Test func `a sample keeps to its byte limit without favouring small values or early keys`() throws {
        let data = try sample(0..<10_000, keys: 10_000, bytes: 100_000)
        #expect(98_900...100_000 ~= data.totalBytes)
        let sampled = entries(data)
        #expect(0.07...0.13 ~= Double(sampled.values.count { $0.count == 1000 }) / Double(data.keyCount))
        let late = sampled.keys.count { Int($0.description.dropFirst()) ?? 0 >= 5000 }
        #expect(0.44...0.56 ~= Double(late) / Double(data.keyCount))
    }

    @Test func `a sample depends neither on order nor on repeated keys`() throws {
        let forward = try sample(0..<1000, keys: 50, bytes: 1 << 20)
        #expect(forward.keyCount == 50)
        #expect(try entries(sample((0..<1000).reversed() + (0..<1000), keys: 50, bytes: 1 << 20)) == entries(forward))
        var empty = try CompareSampler(keys: 1)
        #expect(empty.finish()?.keyCount == nil)
    }

    @Test func `workers read the data that was written for them`() throws {
        let scratch = try TestDirectory()
        let path = scratch.path + "/data"
        for data in [try CompareData(sizes: [0, 13], keys: 30), try sample(0..<30, keys: 30, bytes: 1 << 20)] {
            try data.write(to: path)
            #expect(try entries(CompareData(contentsOf: path)) == entries(data))
        }
        try Data(contentsOf: URL(filePath: path)).dropLast().write(to: URL(filePath: path))
        #expect(throws: StorageError.self) { try CompareData(contentsOf: path) }
    }

    @Test func `a cluster gets the lengths of the sampled data`() throws {
        let data = try sample(10..<20, keys: 10, bytes: 1 << 20)
        #expect(data.meanKeyLength == 3 && data.valueLengths.sorted() == Array(repeating: 10, count: 9) + [1000])
    }

    @Test func `generated values share no content`() throws {
        let values = entries(try CompareData(sizes: [1024], keys: 100)).values
        let words = values.flatMap { value in stride(from: 0, to: 1024, by: 8).map { value[$0..<$0 + 8] } }
        #expect(Set(words).count == 100 * 128)
    }

    @Test func `large values reduce the default number of keys`() throws {
        #expect(try CompareData(sizes: [1 << 20], keys: nil).keyCount == 128)
    }

    @Test func `every backend ends up with the same records`() throws {
        var plan = ComparePlan()
        (plan.rounds, plan.readSeconds) = (1, 0.001)
        let data = try CompareData(sizes: [10, 300], keys: 40)
        let contents = try BenchRunnerTests.durable.map { type in
            let scratch = try TestDirectory()
            let factory = try BackendRegistry.factory(type: type)
            let store = CompareStore(factory, path: scratch.path, plan: plan, data: data)
            let steps: [CompareStep] = [.probe, .load, .round(0), .delete]
            #expect(
                try Set(steps.flatMap { try store.run($0).keys }) == Set(CompareMetric.allCases).subtracting([.cluster])
            )
            let backend = try factory.open(BackendContext(path: scratch.path, partitions: BenchKeys.partitionCount))
            let keys = (0..<data.keyCount).map { data.entry($0).key }
            let records = try keys.compactMap { try backend.read($0.partition(of: BenchKeys.partitionCount), $0) }
            try backend.close()
            return records
        }
        #expect(contents.allSatisfy { $0.count == 4 && $0 == contents[0] })
    }

    @Test func `data that cannot fit is rejected before the comparison starts`() throws {
        let scratch = try TestDirectory()
        let directory = try CompareDirectory(scratch.path)
        let lmdb = CompareCandidate(name: "lmdb", type: "lmdb")
        try directory.checkSpace(for: CompareData(sizes: [100], keys: 10), [lmdb], ComparePlan())
        let huge = try CompareData(sizes: [16 << 20], keys: 1000)
        let error = #expect(throws: StorageError.self) {
            try directory.checkSpace(for: huge, Array(repeating: lmdb, count: 100_000), ComparePlan())
        }
        #expect(error?.code == .full)
    }
}
