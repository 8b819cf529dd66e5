/// Retries a request after transient failures, for a limited time.
struct Retry: Sendable {
    private static let interval = Duration.milliseconds(500)

    /// The retry timeout. No attempt starts later than this after the first attempt.
    let limit: Duration
    let now: @Sendable () -> ContinuousClock.Instant
    let pause: @Sendable (Duration) async throws -> Void

    init(
        for limit: Duration, now: @escaping @Sendable () -> ContinuousClock.Instant = { .now },
        pause: @escaping @Sendable (Duration) async throws -> Void = { try await Task.sleep(for: $0) }
    ) {
        self.limit = limit
        self.now = now
        self.pause = pause
    }

    /// - Parameters:
    ///   - explanation: builds the timeout message from the message of the last failure.
    ///   - ask: one attempt; transient failures are retried.
    /// - Throws: permanent failures of `ask`, unchanged; after the timeout, the last failure with its own code and the
    ///   explanation; the errors of `pause`.
    func run<Response>(
        explanation: (_ last: String) -> String, _ ask: () async throws -> Response
    ) async throws -> Response {
        let deadline = now() + limit
        while true {
            do {
                return try await ask()
            } catch let failure as CommandFailure where failure.isTransient {
                guard now() + Retry.interval <= deadline else {
                    throw CommandFailure(failure.code, explanation(failure.message), isTransient: true)
                }
            }
            try await pause(Retry.interval)
        }
    }

    /// Like `run`, for long waits: prints each new reason to standard error.
    func runReportingWaits<Response>(_ ask: () async throws -> Response) async throws -> Response {
        var reported: String?
        return try await run {
            "timed out: \($0)"
        } _: {
            do {
                return try await ask()
            } catch let failure as CommandFailure where failure.isTransient {
                if reported != failure.message { Output.note("waiting: \(failure.message)") }
                reported = failure.message
                throw failure
            }
        }
    }
}
