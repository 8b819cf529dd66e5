import KVConformance
import Testing

@testable import LMDBStore

@Test(.serialized, arguments: ConformanceSuite.cases)
func conformance(test: ConformanceCase) throws {
    if case .skipped(let reason) = try ConformanceSuite(LMDBStore.factory).run(test) {
        Issue.record("skipped: \(reason)", severity: .warning)
    }
}
