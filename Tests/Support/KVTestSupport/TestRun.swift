import Foundation

/// The settings that Tests/run passes to this process.
package enum TestRun {
    /// Whether this is `swift test` or `make test`, which run a sample of the slowest tests. `make test-all` and
    /// TEST_FULL=1 run them in full.
    package static let isShort: Bool = ProcessInfo.processInfo.environment["TEST_FULL"] == nil

    /// Whether the program is on the search path. A test that is skipped without it must give a reason that begins with
    /// "install", because CI counts such a skip as a failure.
    package static func isInstalled(_ program: String) -> Bool {
        ProcessInfo.processInfo.environment["PATH", default: ""].split(separator: ":").contains {
            FileManager.default.isExecutableFile(atPath: "\($0)/\(program)")
        }
    }

    /// The cases of a slow test that this run includes: all of them, or with TEST_SHARES=N every Nth, beginning with
    /// the one that TEST_SEED selects.
    package static func share<Case>(of cases: [Case]) -> [Case] {
        let numbers = ["TEST_SHARES", "TEST_SEED"].map { ProcessInfo.processInfo.environment[$0].flatMap { Int($0) } }
        let (shares, seed) = (numbers[0] ?? 1, numbers[1] ?? 0)
        return cases.indices.filter { $0 % shares == seed % shares }.map { cases[$0] }
    }

    /// The seeds of the tests with extreme messages, if TEST_EXTREME_SEEDS=FIRST...LAST selects them.
    package static let extremeSeeds: ClosedRange<UInt64>? = ProcessInfo.processInfo.environment["TEST_EXTREME_SEEDS"]
        .map {
            let bounds: [UInt64] = $0.split(separator: "...").compactMap { UInt64($0) }
            precondition(
                bounds.count == 2 && bounds[0] <= bounds[1], "Set TEST_EXTREME_SEEDS to a range such as 0...99.")
            return bounds[0]...bounds[1]
        }
}
