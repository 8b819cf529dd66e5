import Testing

@testable import KVServer

struct ProcessLimitsTests {
    @Test func `the open file limit is raised to the hard limit, up to 1,048,576`() {
        #expect(ProcessLimits.raisedFileLimit(soft: 1_024, hard: 524_288) == 524_288)
        #expect(ProcessLimits.raisedFileLimit(soft: 1_024, hard: .max) == 1_048_576)
    }

    @Test func `a higher open file limit is kept`() {
        #expect(ProcessLimits.raisedFileLimit(soft: 2_000_000, hard: 4_000_000) == 2_000_000)
    }
}
