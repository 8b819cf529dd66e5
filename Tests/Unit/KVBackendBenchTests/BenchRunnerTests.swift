import Foundation
import KVBackendBaselines
import KVBackendBench
import KVBackends
import KVConformance
import KVMeasure
import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@Suite struct BenchRunnerTests {
    static let durable = BackendRegistry.standard.filter { !$0.loadsLibrary }.map(\.type)
        .filter { $0 != "memory" && $0 != "rocksdb" }

    static func contenders(_ type: String) throws -> [BenchContender] {
        let raw = Baselines.of(backend: type)
        return [BenchContender(backend: try BackendRegistry.factory(type: type), baseline: raw.first?.name)] + raw
    }

    static var tinyPlan: BenchPlan {
        var plan = BenchPlan()
        (plan.valueSizes, plan.writerCounts, plan.rounds, plan.maximumKeyCount) = ([0, 100], [1, 8], 2, 200)
        (plan.secondsPerCell, plan.maximumOperationsPerCell) = (10, 40)
        return plan
    }

    @Test("a tiny comparison measures every cell of a backend and its baselines", arguments: durable)
    func everyCell(type: String) throws {
        let directory = try TestDirectory()
        let contenders = try BenchRunnerTests.contenders(type)
        #expect(contenders.map(\.name) == [type, "raw-\(type)", "checked-\(type)"])
        var labels = 0
        let report = try BenchRunner(BenchRunnerTests.tinyPlan, contenders, directory: directory.path).run { _ in
            labels += 1
        }
        #expect(report.cells.count == 2 * 2 * BenchMix.allCases.count)
        #expect(labels == report.cells.count * contenders.count * 2 + 1)
        for cell in report.cells {
            let rows = report.rows(of: cell)
            #expect(rows.map(\.contender) == contenders.map(\.name))
            for row in rows {
                #expect(row.rounds.count == 2)
                #expect(row.rounds.allSatisfy { $0.operations >= 40 }, "\(cell) \(row.contender)")
                #expect(row.latency.count > 0)
                #expect(row.rate.lowest > 0)
            }
            #expect(report.timeRatio(rows[0]) != nil)
            #expect(report.timeRatio(rows[1]) == nil)
        }
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path) == [], "folders are removed")
    }

    @Test("a backend and its baseline read what the other wrote", arguments: durable)
    func sameLayout(type: String) throws {
        let contenders = try BenchRunnerTests.contenders(type)
        // A database of the raw calls has only the table that is measured, so another baseline reads it.
        let last = type == "sqlite" ? contenders[2] : contenders[0]
        for (writer, reader) in [(contenders[0], contenders[1]), (contenders[1], last)] {
            let directory = try TestDirectory()
            let keys = BenchKeys(count: 100)
            var expected: [Record] = []
            let target = try writer.open(directory.path)
            let batch = keys.keys.indices.map { index -> StorageOperation in
                let value = [UInt8](repeating: UInt8(index), count: index * 13)
                let version = Version(ballot: Ballot(counter: 3, node: NodeID(2)), sequence: UInt64(index + 1))
                let record = Record(key: keys.keys[index], version: version, value: value, expiresAt: UInt64(index))
                expected.append(record)
                return .put(keys.partitions[index], keys.keys[index], record)
            }
            try target.apply(Array(batch[..<50]))
            for operation in batch[50...] { try target.apply([operation]) }
            try target.apply([.purge(keys.partitions[7], keys.keys[7])])
            try target.close()
            let other = try reader.open(directory.path)
            do {
                let handle = try other.makeReader()
                for index in keys.keys.indices {
                    let found = try handle.record(keys.partitions[index], keys.keys[index])
                    #expect(found == (index == 7 ? nil : expected[index]), "\(writer.name), \(reader.name): \(index)")
                }
            }
            try other.close()
        }
    }

    @Test("a contender that loses writes is detected")
    func lossy() throws {
        let directory = try TestDirectory()
        let backend = try BackendRegistry.factory(type: "memory")
        let lossy = BenchContender(name: "lossy", baseline: nil, summary: "forgets every tenth batch") {
            path throws(StorageError) in
            try LossyTarget(backend.open(BackendContext(path: path, partitions: BenchKeys.partitionCount)))
        }
        var plan = BenchRunnerTests.tinyPlan
        plan.mixes = [.load, .overwrite]
        let runner = try BenchRunner(plan, [lossy], directory: directory.path)
        #expect(throws: StorageError.self) { try runner.run() }
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path) == [])
    }

    @Test("a store that can't be recreated is closed once, and every directory is removed")
    func opensOnce() throws {
        let directory = try TestDirectory()
        let counts = TargetCounts()
        let once = BenchContender(name: "once", baseline: nil, summary: "opens once") { path throws(StorageError) in
            guard counts.opened.add(1, ordering: .relaxed).oldValue == 0 else {
                throw StorageError(.full, "there is no room")
            }
            return CountingTarget(try BenchRunnerTests.memory(path), counts)
        }
        #expect(try failure([once], directory)?.code == .full)
        #expect(counts.closed.load(ordering: .relaxed) == 1)
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path) == [])
    }

    @Test("a store that can't be opened leaves no directory")
    func neverOpens() throws {
        let directory = try TestDirectory()
        let never = BenchContender(name: "never", baseline: nil, summary: "") { _ throws(StorageError) in
            throw StorageError(.full, "there is no room")
        }
        #expect(try failure([never], directory)?.code == .full)
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path) == [])
    }

    @Test("every store is closed and every directory removed even if the first close fails")
    func failsToClose() throws {
        let directory = try TestDirectory()
        let counts = [TargetCounts(), TargetCounts()]
        let contenders = ["first", "second"].enumerated().map { number, name in
            BenchContender(name: name, baseline: nil, summary: "") { path throws(StorageError) in
                counts[number].opened.add(1, ordering: .relaxed)
                return CountingTarget(
                    try BenchRunnerTests.memory(path), counts[number], failsAtClose: number == 0 ? 2 : nil)
            }
        }
        #expect(try failure(contenders, directory)?.code == .io)
        for count in counts { #expect(count.closed.load(ordering: .relaxed) == 2) }
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path) == [])
    }

    private static func memory(_ path: String) throws(StorageError) -> any StorageBackend {
        try BackendRegistry.factory(type: "memory").open(
            BackendContext(path: path, partitions: BenchKeys.partitionCount))
    }

    /// The error with which a comparison of one load fails.
    private func failure(_ contenders: [BenchContender], _ directory: TestDirectory) throws -> StorageError? {
        var plan = BenchRunnerTests.tinyPlan
        (plan.mixes, plan.valueSizes, plan.writerCounts, plan.rounds) = ([.load], [10], [1], 1)
        let runner = try BenchRunner(plan, contenders, directory: directory.path)
        return #expect(throws: StorageError.self) { try runner.run() }
    }

    @Test("the baseline of the file backend needs few descriptors for a long batch")
    func descriptors() async {
        await #expect(processExitsWith: .success) {
            var limit = rlimit(rlim_cur: 128, rlim_max: 128)
            try #require(setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0)
            let directory = try TestDirectory()
            let target = try #require(Baselines.of(backend: "file").first).open(directory.path)
            let keys = BenchKeys(count: 300)
            try target.apply(
                keys.keys.indices.map { index in
                    let record = Record(key: keys.keys[index], version: .zero, value: [1])
                    return .put(keys.partitions[index], keys.keys[index], record)
                })
            try target.close()
        }
    }

    @Test("plans outside their limits are rejected")
    func limits() throws {
        let contenders = try BenchRunnerTests.contenders("file")
        var plans = [BenchPlan](repeating: BenchPlan(), count: 6)
        plans[0].mixes = []
        plans[1].valueSizes = [-1]
        plans[2].writerCounts = [0]
        plans[3].secondsPerCell = 0
        plans[4].rounds = 0
        plans[5].valueSizes = [16, 16]
        for plan in plans {
            #expect(throws: StorageError.self) { try BenchRunner(plan, contenders, directory: "/tmp") }
        }
        #expect(throws: StorageError.self) { try BenchRunner(BenchPlan(), contenders + contenders, directory: "/tmp") }
        #expect(throws: StorageError.self) {
            try BenchRunner(BenchPlan(), contenders, directory: "/nonexistent").run()
        }
    }
}

private final class TargetCounts: Sendable {
    let opened = Atomic<Int>(0)
    let closed = Atomic<Int>(0)
}

private final class CountingTarget: BenchTarget {
    private let backend: any StorageBackend
    private let counts: TargetCounts
    private let failsAtClose: Int?

    init(_ backend: any StorageBackend, _ counts: TargetCounts, failsAtClose: Int? = nil) {
        self.backend = backend
        self.counts = counts
        self.failsAtClose = failsAtClose
    }

    func apply(_ batch: [StorageOperation]) throws(StorageError) { try backend.apply(batch) }
    func makeReader() throws(StorageError) -> any BenchReader { LossyReader(backend) }
    func prepareScans() throws(StorageError) {}

    func close() throws(StorageError) {
        if counts.closed.add(1, ordering: .relaxed).newValue == failsAtClose {
            throw StorageError(.io, "it can't be closed")
        }
    }
}

private final class LossyTarget: BenchTarget {
    private let backend: any StorageBackend
    private let batches = Atomic<Int>(0)

    init(_ backend: any StorageBackend) { self.backend = backend }

    func apply(_ batch: [StorageOperation]) throws(StorageError) {
        if batches.add(1, ordering: .relaxed).newValue % 10 != 0 { try backend.apply(batch) }
    }

    func makeReader() throws(StorageError) -> any BenchReader { LossyReader(backend) }
    func prepareScans() throws(StorageError) {}
    func close() throws(StorageError) { try backend.close() }
}

private final class LossyReader: BenchReader {
    private let backend: any StorageBackend

    init(_ backend: any StorageBackend) { self.backend = backend }

    func readValueLength(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Int? { nil }
    func scanEntryCount(_ request: ScanRequest) throws(StorageError) -> Int { 0 }
    func record(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try backend.read(partition, key)
    }
}
