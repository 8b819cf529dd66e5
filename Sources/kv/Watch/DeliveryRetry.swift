import KVSystem

/// The backoff with which `kv watch` repeats a failed command or file write.
struct DeliveryRetry {
    private static let maximumSeconds: Int = 10

    private var seconds: Int = 1

    var isFirstAttempt: Bool { seconds == 1 }

    /// Prints the problem, and waits until the next attempt is due.
    mutating func wait(after problem: String) async throws {
        Terminal.printError("\(problem); retrying in \(seconds) s")
        try await Task.sleep(for: .seconds(seconds))
        seconds = min(2 * seconds, Self.maximumSeconds)
    }
}
