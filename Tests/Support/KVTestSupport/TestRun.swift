import Foundation

/// What Tests/run asks of this process.
package enum TestRun {
    /// Whether this is `make test`, which runs a sample of the slowest tests. `make test-all` runs them in full.
    package static let isShort: Bool = ProcessInfo.processInfo.environment["TEST_SHORT"] != nil
}
