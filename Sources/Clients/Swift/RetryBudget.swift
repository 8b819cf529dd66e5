/// The deadline of one call, and the exponential backoff between its attempts.
package struct RetryBudget: Sendable {
    private static let backoffBounds = (first: Duration.milliseconds(20), longest: Duration.seconds(1))

    private let timeout: Duration
    package private(set) var deadline: ContinuousClock.Instant
    private var nextBackoff = RetryBudget.backoffBounds.first

    package init(within timeout: Duration) {
        self.timeout = timeout
        deadline = .now + timeout
    }

    /// The remaining time. Never zero, because the caller has already decided to make an attempt.
    var remaining: Duration { max(.milliseconds(1), deadline - .now) }

    /// Whether the call has backed off after a failed attempt.
    var isRetry: Bool { nextBackoff != RetryBudget.backoffBounds.first }

    /// Whether the call has enough time to wait for other calls and share a request with them.
    var mayShareRequest: Bool { timeout >= .milliseconds(500) && remaining >= .milliseconds(250) }

    /// How long the client waits for the preferred server to respond to a probe before it uses another server.
    var preferredServerHeadStart: Duration { min(.milliseconds(100), timeout / 8) }

    /// The timeout of one attempt on one server. It can be shorter than the remaining time, because a node without a
    /// quorum responds only when the attempt times out, which would leave no time for a retry.
    /// - Parameter reservesFailoverTime: whether the attempt must leave time for trying another server.
    package func attemptTimeout(isWrite: Bool, reservesFailoverTime: Bool) -> Duration {
        if reservesFailoverTime { return min(remaining, timeout / (isWrite ? 2 : 3)) }
        return isWrite ? remaining : min(remaining, max(.seconds(1), timeout / 3))
    }

    /// The timeout to send to a server. It is a little shorter than `timeout`, so that the response arrives before the
    /// client gives up.
    package static func serverTimeoutMilliseconds(within timeout: Duration) -> Int {
        max(1, Int(min(timeout / .milliseconds(1) * 0.9, 60_000)))
    }

    /// Retries `attempt` until it succeeds, as long as time remains and the failed attempts cannot have had an effect.
    package mutating func run<Result>(
        isWrite: Bool, _ attempt: (RetryBudget) async throws(StoreError) -> Result
    ) async throws(StoreError) -> Result {
        while true {
            do throws(StoreError) {
                return try await attempt(self)
            } catch {
                guard error.isRetryable else { throw error }
                if await backoff() { continue }
                throw StoreError(
                    isWrite ? .notApplied : error.kind, error.message,
                    code: Task.isCancelled ? StoreError.cancelledCode : error.code)
            }
        }
    }

    /// Whether enough time remains for another attempt after waiting for `backoff`. With too little time, the response
    /// to a write could arrive too late to show that the write was not applied.
    func hasTime(after backoff: Duration) -> Bool {
        ContinuousClock.now + backoff + min(.milliseconds(500), timeout / 4) < deadline
    }

    /// Restarts the timeout after an attempt has made progress, so that the next attempt gets the full time.
    mutating func restartTimeout() { self = RetryBudget(within: timeout) }

    /// Sleeps for the next backoff delay, if enough time remains.
    /// - Returns: `false` if there is no time for another attempt, or the task is cancelled.
    mutating func backoff() async -> Bool {
        let backoff = takeBackoffDelay()
        guard hasTime(after: backoff) else { return false }
        return await RetryBudget.sleepUnlessCancelled(backoff)
    }

    /// Sleeps for the next backoff delay, regardless of the remaining time.
    /// - Returns: `false` if the task is cancelled.
    mutating func backoffIgnoringDeadline() async -> Bool { await RetryBudget.sleepUnlessCancelled(takeBackoffDelay()) }

    /// Returns the next backoff delay. Jitter shortens it by up to half, so that clients that failed together do not
    /// retry together.
    private mutating func takeBackoffDelay() -> Duration {
        defer { nextBackoff = min(nextBackoff * 2, RetryBudget.backoffBounds.longest) }
        return nextBackoff * Double.random(in: 0.5...1)
    }

    /// Sleeps, and returns `false` if the task is cancelled.
    package static func sleepUnlessCancelled(_ duration: Duration) async -> Bool {
        do { try await Task.sleep(for: duration) } catch { return false }
        return true
    }
}
