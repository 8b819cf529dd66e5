import Foundation

/// The settings that Tests/run passes to this process.
package enum TestRun {
    /// Whether this is `make test`, which runs a sample of the slowest tests. `make test-all` runs them in full.
    package static let isShort: Bool = ProcessInfo.processInfo.environment["TEST_SHORT"] != nil

    /// The seeds of the tests with extreme messages, if TEST_EXTREME_SEEDS=FIRST...LAST selects them.
    package static let extremeSeeds: ClosedRange<UInt64>? = ProcessInfo.processInfo.environment["TEST_EXTREME_SEEDS"]
        .map {
            let bounds: [UInt64] = $0.split(separator: "...").compactMap { UInt64($0) }
            precondition(
                bounds.count == 2 && bounds[0] <= bounds[1], "Set TEST_EXTREME_SEEDS to a range such as 0...99.")
            return bounds[0]...bounds[1]
        }
}
