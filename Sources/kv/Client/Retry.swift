/// Retries a request after transient failures, for a limited time.
struct Retry: Sendable {
    private static let interval = Duration.milliseconds(500)

    /// The retry timeout. No attempt starts later than this after the first attempt.
    let timeout: Duration
    let now: @Sendable () -> ContinuousClock.Instant
    let sleeper: @Sendable (Duration) async throws -> Void

    init(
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
    func run<Response>(
        timeoutMessage: (_ last: String) -> String, _ attempt: () async throws -> Response
    ) async throws -> Response {
        let deadline = now() + timeout
        while true {
            do {
                return try await attempt()
            } catch let failure as CommandFailure where failure.isTransient {
                guard now() + Retry.interval <= deadline else {
                    throw CommandFailure(failure.code, timeoutMessage(failure.message), isTransient: true)
                }
            }
            try await sleeper(Retry.interval)
        }
    }

    /// Like `run`, but for long waits. It prints the failure's message to standard error whenever that message changes.
    func runReportingWaits<Response>(_ attempt: () async throws -> Response) async throws -> Response {
        var lastReportedMessage: String?
        return try await run {
            "timed out: \($0)"
        } _: {
            do {
                return try await attempt()
            } catch let failure as CommandFailure where failure.isTransient {
                if lastReportedMessage != failure.message { Output.note("waiting: \(failure.message)") }
                lastReportedMessage = failure.message
                throw failure
            }
        }
    }
}
