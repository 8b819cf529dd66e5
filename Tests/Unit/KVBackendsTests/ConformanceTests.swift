import Foundation
import KVBackends
import KVBrokenBackend
import KVConformance
import KVLaxBackend
import KVProtocols
import KVSQLiteBackend
import KVTestSupport
import Testing

@Suite struct ConformanceTests {
    private static let formerFormats =
        TestRun.isShort ? [] : FormerFormats.factories(of: BackendRegistry.standard).map { TestedBackend(factory: $0) }

    private static let lax =
        TestRun.isShort
        ? [] : LaxBackend.factories(over: SQLiteBackend.factory).prefix(1).map { TestedBackend(factory: $0) }

    /// Tests/run divides the backends among processes with a pattern for their types.
    private static let selected = (TestedBackend.all + formerFormats + lax).filter { subject in
        let pattern = ProcessInfo.processInfo.environment["TEST_CONFORMANCE", default: "."]
        return subject.factory.type.range(of: pattern, options: .regularExpression) != nil
    }

    @Test("every backend passes every case", arguments: selected, TestRun.share(of: ConformanceSuite.cases))
    func conformance(subject: TestedBackend, test: ConformanceCase) throws {
        let worker = try #require(ConformanceWorker.forTests, "the worker was not built")
        let outcome = try subject.suite(worker: worker).run(test)
        guard subject.isDurable else { return }
        if test.need == .time {
            #expect(outcome != .passed)
        } else if case .skipped(let why) = outcome, why.contains("ptrace") {
            withKnownIssue("a container may forbid tracing", isIntermittent: true) { Issue.record("\(why)") }
        } else if case .skipped(let why) = outcome, subject.library != nil, why.contains("makes no call") {
            // For example, a backend that never removes a file cannot have that call fail.
        } else if outcome == .skipped("the backend does not declare atomic batches") {
            let directory = try TestDirectory()
            let backend = try subject.open(directory)
            #expect(!backend.capabilities.atomicBatches)
            try backend.close()
        } else {
            #expect(outcome == .passed)
        }
    }

    @Test("random histories from more seeds pass", arguments: TestedBackend.all, [11, 12, 13] as [UInt64])
    func seeds(subject: TestedBackend, seed: UInt64) throws {
        let suite = try subject.suite(seed: seed)
        for test in ConformanceSuite.cases where test.name.hasPrefix("a random history") { try suite.run(test) }
    }

    @Test("case names are unique")
    func names() {
        #expect(Set(ConformanceSuite.cases.map(\.name)).count == ConformanceSuite.cases.count)
    }

    @Test("all backends return the same results for the same history", arguments: [1, 2, 3] as [UInt64])
    func comparison(seed: UInt64) throws {
        let directories = try TestedBackend.all.map { _ in try TestDirectory() }
        var backends = try zip(TestedBackend.all, directories).map { try $0.open($1) }
        var history = RandomHistory(seed: seed, partitions: ConformanceSuite.partitions)
        for round in 1...40 {
            let batch = history.nextBatch()
            for backend in backends { try backend.apply(batch) }
            if round % 8 == 0 {
                for (index, subject) in TestedBackend.all.enumerated() where backends[index].capabilities.durable {
                    try backends[index].close()
                    backends[index] = try subject.open(directories[index])
                }
            }
            let partition = PartitionID(UInt16(history.choice(below: ConformanceSuite.partitions)))
            let request = ScanRequest(
                partition: partition,
                after: history.choice(below: 2) == 0 ? history.keys[history.choice(below: 50)] : nil,
                prefix: history.choice(below: 2) == 0 ? Array("key".utf8) : [], limit: 1 + history.choice(below: 20),
                values: history.choice(below: 2) == 0)
            let pages = try backends.map { try $0.scan(request) }
            let counts = try backends.map { try $0.statistics().keys }
            for index in 1..<backends.count {
                #expect(
                    pages[index] == pages[0], "seed \(seed): \(TestedBackend.all[index].factory.type) scans differently"
                )
                #expect(
                    counts[index] == counts[0],
                    "seed \(seed): \(TestedBackend.all[index].factory.type) counts differently")
            }
        }
        for backend in backends { try backend.close() }
    }

    @Test("all backends return the same versions and metadata after the same history", arguments: [4, 5] as [UInt64])
    func points(seed: UInt64) throws {
        let directories = try TestedBackend.all.map { _ in try TestDirectory() }
        let backends = try zip(TestedBackend.all, directories).map { try $0.open($1) }
        var history = RandomHistory(seed: seed, partitions: ConformanceSuite.partitions)
        for _ in 0..<30 {
            let batch = history.nextBatch()
            for backend in backends { try backend.apply(batch) }
            for (backend, subject) in zip(backends, TestedBackend.all) {
                for key in history.keys {
                    let wanted = history.records[key]
                    #expect(
                        try backend.version(key.partition, key) == wanted?.version, "seed \(seed): \(subject) \(key)")
                    #expect(try backend.read(key.partition, key) == wanted, "seed \(seed): \(subject) \(key)")
                }
                for number in 0..<3 {
                    let scope = MetadataScope.partition(PartitionID(UInt16(number)))
                    let name = "name_\(number)"
                    #expect(
                        try backend.metadata(scope, name) == history.metadata[scope]?[name], "seed \(seed): \(subject)")
                }
            }
        }
        for backend in backends { try backend.close() }
    }

    @Test("the suite catches a backend that loses, mixes up or fabricates data")
    func brokenBackends() throws {
        for fault in FaultyBackend.Fault.allCases {
            let factory = BackendFactory(type: "faulty", summary: "") { context throws(StorageError) in
                FaultyBackend(fault, context)
            }
            let isNoticed = ConformanceSuite.cases.contains { test in
                do {
                    try ConformanceSuite(factory).run(test)
                    return false
                } catch {
                    return true
                }
            }
            #expect(isNoticed, "no case notices the fault \(fault)")
        }
    }
}
