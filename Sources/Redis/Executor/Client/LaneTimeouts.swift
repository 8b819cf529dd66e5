import KVOperations

/// Decides how long the submissions in a `Lane` (a listener's queue of reads or of writes for the executor) may wait,
/// based on the replies that the lane has received. Times are in milliseconds.
struct LaneTimeouts {
    private let timeout: UInt64
    private let isForWrites: Bool
    /// When the current series of attempts without a response began; `nil` if the last attempt got a response.
    private var failingSince: UInt64?
    /// The time that a write needs for another attempt while the leader is overloaded; 0 if it is not overloaded. A
    /// queued write fails this long before its deadline. Otherwise it would probably be in flight at the deadline, and
    /// end with an unknown outcome instead of a rejection.
    private(set) var deadlineMargin: UInt64 = 0

    init(timeout: UInt64, isForWrites: Bool) {
        self.timeout = timeout
        self.isForWrites = isForWrites
    }

    /// Whether deadlines are extended while a large message is in transit. That applies only if the last attempt got a
    /// response, because otherwise the message's size does not explain the delay.
    var extendsForLargeMessages: Bool { failingSince == nil }

    mutating func recordReply(_ reply: ApplicationReply, elapsed: UInt64, now: UInt64) {
        let isOverloaded = isForWrites && reply == .rejected(.overloaded)
        deadlineMargin = isOverloaded ? min(max(deadlineMargin, 3 * elapsed, timeout / 8), timeout / 2) : 0
        if case .response = reply { failingSince = nil } else { failingSince = failingSince ?? now }
    }

    /// The deadline of a submission in the queue. Reads keep waiting for their turn as long as the leader responds.
    func deadline(of submission: Submission, now: UInt64) -> UInt64 {
        !isForWrites && now < (failingSince ?? now) + timeout ? submission.finalDeadline : submission.deadline
    }

    /// Returns the delay after a rejected attempt of the given duration. An overloaded leader runs a batch before
    /// rejecting it, so an immediate resend would take CPU time from the flush that the leader is waiting for.
    func backoff(after elapsed: UInt64) -> UInt64 { min(elapsed, deadlineMargin / 4) }
}
