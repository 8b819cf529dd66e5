/// The deadline that all operations of a batch share.
struct BatchDeadline: Sendable {
    private let end: ContinuousClock.Instant
    /// The latest time at which an operation may start. A write that starts later would probably have an unknown
    /// outcome.
    private let startCutoff: ContinuousClock.Instant

    init(end: ContinuousClock.Instant, startCutoff: ContinuousClock.Instant) {
        self.end = end
        self.startCutoff = startCutoff
    }

    init(milliseconds: Int, from now: ContinuousClock.Instant) {
        end = now + .milliseconds(milliseconds)
        startCutoff = end - min(.milliseconds(milliseconds) / 10, .milliseconds(100))
    }

    /// The timeout of an operation that starts now; `nil` if it is too late to start one.
    func operationTimeoutMilliseconds(at now: ContinuousClock.Instant) -> Int? {
        now < startCutoff ? Int(((end - now) / .milliseconds(1)).rounded(.up)) : nil
    }
}
