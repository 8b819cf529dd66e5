import KVBrokenBackend
import KVConformance
import KVProtocols
import KVTestSupport
import Testing

/// Checks that the suite detects backends that violate the contract in ways that ordinary tests miss.
@Suite(.enabled(if: !TestRun.isShort, "`make test-all` runs it")) struct BrokenBackendTests {
    private func suite(_ fault: BrokenBackend.Fault) throws -> ConformanceSuite {
        let worker = try #require(ConformanceWorker.forTests, "the worker was not built")
        return ConformanceSuite(BrokenBackend.factory(fault), worker: worker)
    }

    private func first(_ start: String) throws -> ConformanceCase {
        try #require(ConformanceSuite.cases.first { $0.name.hasPrefix(start) })
    }

    /// The case that should detect each fault.
    private static let cases: [(BrokenBackend.Fault, String)] = [
        (.acknowledgesBeforeSync, "after a power cut"), (.renamesWithoutDirectorySync, "after a power cut"),
        (.opensWithoutSync, "what a killed process left"), (.neverSyncs, "after a power cut"),
        (.locksReadersOut, "reads go on while"), (.rejectsReadersMeanwhile, "reads go on while"),
        (.commitsBeforeLog, "after a power cut"), (.ignoresFull, "no space for a single call"),
        (.ignoresFailedSync, "after a failed sync"), (.forgetsPoison, "after a failed sync"),
        (.ignoresFailedDirectWrite, "after a failed sync"), (.ignoresFailedFlaggedWrite, "after a failed sync"),
        (.servesWithoutChecksum, "a record damaged on the disk"), (.servesWithoutChecksum, "two stored values"),
        (.servesWithoutChecksum, "metadata damaged"), (.inventsOnFailedRead, "a read that fails"),
        (.diesWithoutDescriptor, "too few descriptors"), (.diesWithoutDescriptor, "a store with few descriptors"),
        (.losesOldRecords, "when any file was cut off"),
    ]

    @Test("the backend without a fault passes every case", arguments: ConformanceSuite.cases)
    func sound(test: ConformanceCase) throws {
        let outcome = try suite(.none).run(test)
        if test.name.hasPrefix("a file that can't be removed") {
            #expect(outcome == .skipped("the backend makes no call that this fault applies to"))
        } else if test.need != .time {
            #expect(outcome == .passed)
        }
    }

    @Test("each fault is caught by the case designed for it", arguments: cases)
    func broken(fault: BrokenBackend.Fault, name: String) throws {
        let suite = try suite(fault)
        let test = try first(name)
        let failure = #expect(throws: ConformanceFailure.self) { try suite.run(test) }
        #expect(failure?.message.contains(test.name) == true)
    }

    @Test("every fault has a case")
    func complete() {
        let covered = Set(BrokenBackendTests.cases.map(\.0))
        #expect(covered.union([.none]) == Set(BrokenBackend.Fault.allCases))
    }

    @Test("a read that throws is distinguished from one that blocks")
    func reader() throws {
        let suite = try suite(.rejectsReadersMeanwhile)
        let test = try first("reads go on while")
        let failure = #expect(throws: ConformanceFailure.self) { try suite.run(test) }
        #expect(failure?.message.contains("a batch is being written") == true, "\(String(describing: failure))")
    }

    @Test("a case that could check nothing is reported as skipped, not passed")
    func nothingToJudge() throws {
        let outcome = try suite(.neverSyncs).run(first("what a killed process left"))
        #expect(outcome == .skipped("the backend made no sync call that could be interrupted"))
    }

    @Test("a worker that never starts times out, and the error names the missing call")
    func silentWorker() throws {
        var worker = ConformanceWorker(executable: "/bin/sh", arguments: ["-c", "exec cat"])
        worker.startTimeoutSeconds = 1
        let suite = ConformanceSuite(BrokenBackend.factory(.none), worker: worker)
        for name in ["after a power cut", "a store with few descriptors"] {
            let test = try first(name)
            let failure = #expect(throws: ConformanceFailure.self) { try suite.run(test) }
            #expect(failure?.message.contains("ConformanceWorker.runIfAsked") == true)
        }
    }

    @Test("cases that need a worker are skipped with a reason if there is none")
    func noWorker() throws {
        let outcome = try ConformanceSuite(BrokenBackend.factory(.none)).run(first("after a power cut"))
        guard case .skipped(let reason) = outcome else {
            Issue.record("it was not skipped")
            return
        }
        #expect(reason.contains("worker"))
    }
}
