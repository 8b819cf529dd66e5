/// An expectation that did not hold.
package struct TestFailure: Error, CustomStringConvertible {
    package let description: String

    package init(what: String) { description = "expected: \(what)" }
}

/// Polls until the condition holds. An error counts as `false`, and the last one is reported on a timeout.
/// - Throws: `TestFailure` after `limit`.
package func eventually(
    _ what: String = "the condition holds", within limit: Duration = .seconds(60),
    every interval: Duration = .milliseconds(20), file: String = #fileID, line: Int = #line,
    _ condition: () async throws -> Bool
) async throws {
    let deadline = ContinuousClock.now + limit
    var last = "false"
    while ContinuousClock.now < deadline {
        do {
            if try await condition() { return }
            last = "false"
        } catch {
            last = "\(error)"
        }
        try await Task.sleep(for: interval)
    }
    throw TestFailure(what: "\(what), within \(limit) at \(file):\(line); last result: \(last)")
}
