/// Retries a request after transient failures, for a limited time.
package struct Retry: Sendable {
    private static let interval = Duration.milliseconds(500)

    /// The retry timeout. No attempt starts later than this after the first attempt.
    let timeout: Duration
    let now: @Sendable () -> ContinuousClock.Instant
    let sleeper: @Sendable (Duration) async throws -> Void

    package init(
        for timeout: Duration, now: @escaping @Sendable () -> ContinuousClock.Instant = { .now },
        sleeper: @escaping @Sendable (Duration) async throws -> Void = { try await Task.sleep(for: $0) }
    ) {
        self.timeout = timeout
        self.now = now
        self.sleeper = sleeper
    }

    /// Calls `attempt` until it succeeds, fails permanently, or the timeout has elapsed.
    /// - Parameters:
    ///   - timeoutMessage: builds the timeout message from the message of the last failure.
    ///   - attempt: one attempt; transient failures are retried.
    /// - Throws: a permanent failure of `attempt`, unchanged, or an error of `sleeper`. After the timeout, it throws a
    ///   failure with the last failure's code and the message from `timeoutMessage`.
    package func run<Response>(
        timeoutMessage: (_ last: String) -> String, _ attempt: () async throws -> Response
    ) async throws -> Response {
        let deadline = now() + timeout
        while true {
            do {
                return try await attempt()
            } catch let failure as TransferError where failure.isTransient {
                guard now() + Retry.interval <= deadline else {
                    throw TransferError(failure.code, timeoutMessage(failure.message), isTransient: true)
                }
            }
            try await sleeper(Retry.interval)
        }
    }
}
