import Foundation
import KVBrokenBackend
import KVByteStore
import KVProtocols
import KVTestSupport
import Testing

@testable import KVConformance

/// Checks that the conformance suite explains their mistakes to backend authors.
@Suite struct MistakeTests {
    /// Mistakes that the first failure of the suite must name.
    private static let basic: [(FlawedStore.Flaw, Mistake)] = [
        (.absentIsError, .mishandledAbsentKey), (.absentIsEmpty, .mishandledAbsentKey),
        (.absentIsNext, .mishandledAbsentKey),
        (.keepsPointer, .mishandledBytes), (.cutsAtZero, .mishandledBytes), (.onlyInserts, .noOverwrite),
        (.deleteStoresEmpty, .mishandledDelete), (.absentDeleteFails, .mishandledDelete),
        (.ignoresCase, .inexactKeyComparison),
        (.cutsKeys, .inexactKeyComparison), (.cutsValues, .truncatedValue), (.excludesStart, .wrongScanStart),
        (.ignoresStart, .wrongScanStart),
        (.signedOrder, .wrongScanOrder), (.insertionOrder, .wrongScanOrder), (.ignoresVisit, .ignoredScanStop),
        (.sharesBuffer, .sharedBuffer), (.truncatesOnOpen, .lostOnOpen), (.limitsBatches, .batchLimit),
        (.limitsScans, .scanLimit), (.dropsLongBatches, .batchLimit),
    ]

    /// Mistakes that only a fault reveals, with the beginning of the case's name.
    private static let underFaults: [(FlawedStore.Flaw, Mistake, String)] = [
        (.noSync, .tornWrite, "after a power cut"), (.noDirectorySync, .noSync, "after a power cut"),
        (.commitsEachKey, .notAtomic, "after a power cut"),
        (.splitsLongBatches, .notAtomic, "a node's largest batch is atomic"),
        (.readsWaitForWrites, .readsWait, "reads go on while"),
        (.remembersFullDisk, .permanentError, "no space for a single call"),
    ]

    private func suite(_ flaw: FlawedStore.Flaw, external: String = "") throws -> ConformanceSuite {
        let worker: ConformanceWorker = try #require(ConformanceWorker.forTests)
        return ConformanceSuite(
            FlawedStore.factory, options: ["flaw": .string(flaw.rawValue), "external": .string(external)],
            worker: worker)
    }

    private func test(_ start: String) throws -> ConformanceCase {
        try #require(ConformanceSuite.cases.first { $0.name.hasPrefix(start) })
    }

    @Test(arguments: basic)
    func `the first failure names the mistake`(flaw: FlawedStore.Flaw, mistake: Mistake) throws {
        let suite = try suite(flaw)
        let failure = try #require(throws: ConformanceFailure.self) {
            for test in ConformanceSuite.cases.prefix(ConformanceSuite.basicCases.count) { try suite.run(test) }
        }
        #expect(failure.message.contains(mistake.rawValue), "\(failure)")
        #expect(!failure.message.contains("kv_backend.h") && !failure.message.contains("replica"), "\(failure)")
    }

    @Test(arguments: underFaults)
    func `the failure under an injected fault names the mistake`(flaw: FlawedStore.Flaw, mistake: Mistake, name: String)
        throws
    {
        let (suite, test) = (try suite(flaw), try test(name))
        let failure = try #require(throws: ConformanceFailure.self) { try suite.run(test) }
        #expect(failure.message.contains(mistake.rawValue), "\(failure)")
    }

    @Test func `without a mistake, the same cases pass`() throws {
        for test in try ConformanceSuite.basicCases + Set(Self.underFaults.map(\.2)).map(test) {
            #expect(try suite(.none).run(test) == .passed, "\(test.name)")
        }
    }

    @Test func `the test tables cover every mistake`() {
        let flaws = Set(Self.basic.map(\.0) + Self.underFaults.map(\.0) + [.none, .keepsExternalData])
        #expect(flaws == Set(FlawedStore.Flaw.allCases))
        #expect(Set(Self.basic.map(\.1) + Self.underFaults.map(\.1)) == Set(Mistake.allCases))
    }

    @Test func `an external store is wiped after each case, and fault injection is skipped`() throws {
        let place = try TestDirectory()
        let suite = try suite(.none, external: place.path)
        #expect(try suite.requireEmptyStore() == .outside)
        #expect(try self.suite(.none).requireEmptyStore() == .directory)
        for test in ConformanceSuite.basicCases.prefix(2) { #expect(try suite.run(test) == .passed) }
        guard case .skipped(let reason) = try suite.run(test("after a power cut")) else { throw CancellationError() }
        #expect(reason.contains("outside its directory"))
    }

    @Test func `an external store that cannot be deleted is rejected`() throws {
        let place = try TestDirectory()
        let suite = try suite(.keepsExternalData, external: place.path)
        let failure = try #require(throws: ConformanceFailure.self) { try suite.requireEmptyStore() }
        #expect(failure.message.contains("deleteExternalData"))
    }

    @Test func `a store that contains data is rejected and left unchanged`() throws {
        let (place, directory) = (try TestDirectory(), try TestDirectory())
        let context = BackendContext(path: directory.path, partitions: 8, options: ["external": .string(place.path)])
        let backend = try FlawedStore.factory.open(context)
        try backend.put(Key("mine"), [UInt8](repeating: 1, count: 1 << 20))
        #expect(try backend.statistics().bytesOnDisk > 1 << 20, "the external size counts")
        try backend.close()
        let file = URL(filePath: "\(place.path)/entries")
        let (before, suite) = (try Data(contentsOf: file), try suite(.none, external: place.path))
        for test in ConformanceSuite.cases where test.need != .time {
            let failure = #expect(throws: ConformanceFailure.self) { try suite.run(test) }
            #expect(failure?.message.contains("already has data") == true, "\(test.name)")
        }
        #expect(try Data(contentsOf: file) == before)
    }
}
