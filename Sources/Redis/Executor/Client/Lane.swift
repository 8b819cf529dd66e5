import KVOperations
import KVProtocols
import KVRedisCommands

/// Sends submissions to the executor in numbered batches, one batch at a time. A batch whose outcome is unknown is
/// resent under the same number, and the executor's deduplication record ensures that it takes effect only once. A
/// listener has one lane for reads and one for writes.
final class Lane {
    private struct InFlightBatch {
        let submissions: [Submission]
        let number: UInt64
        let sentAt: UInt64
        var mode: Batch.Mode
        /// The number of attempts that timed out. Each of them increases the next attempt's timeout. Other failures do
        /// not increase it, because a long timeout is costly: a lost response stalls the lane until the timeout
        /// expires.
        var timeoutCount: UInt64 = 0
        /// Whether an attempt has been sent and awaits its reply.
        var isAwaitingReply = false
        /// Whether an attempt has ended with an unknown outcome.
        var mayBeApplied = false
    }

    /// The state of the outstanding attempt.
    private struct Attempt {
        var id: UInt64 = 0
        var startedAt: UInt64 = 0
        var hasPinged = false
        /// Whether the leader has responded to a ping, but not to the batch.
        var isLeaderStuck = false
        var hasLostLeader = false
        /// When the batch should have reached the leader at the slowest expected transfer rate. Before this time, the
        /// batch's size may explain the lack of a response.
        var transferEndsAt: UInt64 = 0
    }

    /// The base timeout of an attempt, in milliseconds. Most failures are reported sooner, by a closed link or a new
    /// leader.
    private static let attemptTimeout: UInt64 = 5_000
    private static let retryDelay: UInt64 = 10
    /// The delay before resending a batch that was rejected because a disk is full. Each rejected attempt of a large
    /// request adds entries to the journals, and so uses up space that is reserved for deletes.
    private static let fullDiskDelay: UInt64 = 500
    private static let pingDelay: UInt64 = 500
    /// How long a read must have been in flight before it is worth cancelling at the leader.
    private static let cancelDelay: UInt64 = 100
    /// A batch that takes at least this long is slow. The client whose request ran last in a slow batch must yield to
    /// the other clients.
    private static let slowBatchMilliseconds: UInt64 = 250

    private let messageSender: MessageSender
    private let progress: LeaderProgress
    private let isForWrites: Bool
    private var queue = SubmissionQueue()
    private var timeoutPolicy: LaneTimeouts
    private var inFlightBatch: InFlightBatch?
    private var attempt = Attempt()
    private var lastBatchNumber: UInt64 = 0
    /// Whether a batch that this lane has given up on may still be in flight. That batch must not take effect after a
    /// later batch.
    private var hasAbandonedBatch = false
    private var pausedUntil: UInt64 = 0
    private var deadlinesCheckedAt: UInt64 = 0
    private(set) var batchCount: UInt64 = 0
    private(set) var resendCount: UInt64 = 0

    init(_ messageSender: MessageSender, isForWrites: Bool) {
        self.messageSender = messageSender
        progress = LeaderProgress(messageSender)
        self.isForWrites = isForWrites
        timeoutPolicy = LaneTimeouts(timeout: messageSender.settings.timeout, isForWrites: isForWrites)
    }

    var isIdle: Bool { inFlightBatch == nil && queue.isEmpty }

    func add(_ submission: Submission) {
        queue.append(submission)
        if inFlightBatch == nil { messageSender.host.schedule(after: 0) }
    }

    func isNext(_ submission: Submission) -> Bool { inFlightBatch == nil && queue.first === submission }

    func recordLostLeader() { attempt.hasLostLeader = true }

    func advance(now: UInt64) {
        guard !isIdle else { return }
        if now >= deadlinesCheckedAt + Self.retryDelay { failOverdueSubmissions(now: now) }
        if inFlightBatch == nil, case let delay = queue.lingerDelay(now: now), delay > 0 {
            return messageSender.host.schedule(after: delay)
        }
        if now >= pausedUntil {
            if inFlightBatch == nil { inFlightBatch = makeBatch() }
            if inFlightBatch?.isAwaitingReply == false { send() }
        }
        if inFlightBatch?.isAwaitingReply == true, !attempt.hasPinged, now >= attempt.startedAt + Self.pingDelay {
            ping()
        }
        messageSender.host.schedule(after: Self.retryDelay)
    }

    private func failOverdueSubmissions(now: UInt64) {
        deadlinesCheckedAt = now
        if let oldest = inFlightBatch?.submissions.first ?? queue.first {
            progress.probeIfNeeded(oldest.deadline, now: now)
        }
        let transferEndsAt: UInt64 =
            inFlightBatch?.isAwaitingReply == true && timeoutPolicy.extendsForLargeMessages ? attempt.transferEndsAt : 0
        let overdue = queue.takeOverdue { [timeoutPolicy, progress] in
            now + timeoutPolicy.deadlineMargin
                >= progress.extendedDeadline(timeoutPolicy.deadline(of: $0, now: now), transferEndsAt: transferEndsAt)
        }
        for submission in overdue { submission.finish(.failed(.unavailable)) }
        guard let current = inFlightBatch else { return }
        for submission in current.submissions
        where now >= progress.extendedDeadline(submission.finalDeadline, transferEndsAt: transferEndsAt) {
            submission.finish(.failed(isForWrites ? .uncertain : .unavailable))
        }
        guard !current.submissions.contains(where: \.isAwaitingResult) else { return }
        if !current.isAwaitingReply {
            hasAbandonedBatch = isForWrites
            inFlightBatch = nil
        } else if !isForWrites, !current.submissions.isEmpty, now >= attempt.startedAt + Self.cancelDelay {
            // The executor cancels a read when the next batch arrives, even an empty one.
            attempt.id += 1
            inFlightBatch = makeBatch() ?? makeInFlightBatch(of: [])
        }
    }

    private func makeBatch() -> InFlightBatch? {
        let submissions = queue.takeBatch()
        return submissions.isEmpty ? nil : makeInFlightBatch(of: submissions)
    }

    private func makeInFlightBatch(of submissions: [Submission]) -> InFlightBatch {
        lastBatchNumber += 1
        batchCount += 1
        for submission in submissions { submission.isSent = true }
        let mode: Batch.Mode = isForWrites ? hasAbandonedBatch ? .fencing : .writes : .reads
        return InFlightBatch(
            submissions: submissions, number: lastBatchNumber, sentAt: messageSender.host.wallMilliseconds, mode: mode)
    }

    private func send() {
        guard var current = inFlightBatch else { return }
        current.isAwaitingReply = true
        inFlightBatch = current
        let requests = current.submissions.flatMap { $0.requestsToSend() }
        let batch = Batch(
            mode: current.mode, number: current.number, sentAt: current.sentAt,
            maximumValueBytes: messageSender.settings.maximumValueBytes,
            requests: requests)
        let transferMilliseconds = UInt64(requests.reduce(0) { $0 + $1.bytes } / Operation.minimumBytesPerMillisecond)
        let (timeout, startedAt) = (
            Self.attemptTimeout * min(current.timeoutCount + 1, 6) + transferMilliseconds, messageSender.host.now
        )
        attempt = Attempt(id: attempt.id + 1, startedAt: startedAt, transferEndsAt: startedAt + transferMilliseconds)
        messageSender.send(.batch(batch), timeout: timeout) { [self, id = attempt.id] in
            guard id == attempt.id else { return }
            if messageSender.host.now >= startedAt + timeout { inFlightBatch?.timeoutCount += 1 }
            receive($0)
        }
    }

    /// Pings the leader with an empty message, to check whether it is alive. A leader of any release rejects that
    /// message with `.failed`, even while its worker thread is busy.
    private func ping() {
        attempt.hasPinged = true
        guard inFlightBatch?.submissions.allSatisfy(\.isSmallAndSimple) == false else { return }
        messageSender.host.call([], timeout: Self.attemptTimeout) { [self, id = attempt.id] in
            if id == attempt.id, $0 == .rejected(.failed) { attempt.isLeaderStuck = true }
        }
    }

    private func receive(_ reply: ApplicationReply) {
        guard let current = inFlightBatch.take() else { return }
        defer { messageSender.host.schedule(after: 0) }
        let elapsed = messageSender.host.now - attempt.startedAt
        timeoutPolicy.recordReply(reply, elapsed: elapsed, now: messageSender.host.now)
        switch reply {
        case .response(let bytes):
            guard let responses = try? Response.list(from: bytes) else { return resendAfterUnknownOutcome(current) }
            if current.mode.alwaysWritesDeduplicationRecord { hasAbandonedBatch = false }
            deliver(responses[...], to: current.submissions)
        case .unknown:
            if attempt.hasLostLeader { countLeaderLoss(current.submissions) }
            resendAfterUnknownOutcome(current)
        case .rejected(.full) where current.mayBeApplied:
            // The leader runs each resent batch before rejecting it, which the probes of `LeaderProgress` mistake for
            // progress. Therefore check the original deadline, not the extended one.
            let isOverdue: Bool = current.submissions.allSatisfy { messageSender.host.now >= $0.finalDeadline }
            if isOverdue { abandon(current) } else { resendAfterUnknownOutcome(current, after: Self.fullDiskDelay) }
        case .rejected where current.mayBeApplied:
            resendAfterUnknownOutcome(current)
        case .rejected(.full) where current.mode == .writes || current.mode == .fencing:
            inFlightBatch = InFlightBatch(
                submissions: current.submissions, number: current.number, sentAt: current.sentAt, mode: .deletes)
        case .rejected(.full):
            for submission in current.submissions { submission.finish(.failed(.diskFull)) }
        case .rejected:
            queue.requeue(current.submissions)
            pausedUntil = messageSender.host.now + max(Self.retryDelay, timeoutPolicy.backoff(after: elapsed))
        }
    }

    /// Counts the loss of the leader against each submission. After too many losses, a submission is suspected of
    /// causing them, and must not run again.
    ///
    /// A suspected write stays in its batch as an empty placeholder. The resent batch then returns the write's response
    /// if the write was applied, and otherwise ensures that it never will be.
    private func countLeaderLoss(_ submissions: [Submission]) {
        let wasCommitting: Bool = progress.lastSeenCommittingAt.map { $0 > attempt.startedAt } ?? false
        for submission in submissions {
            // The next leader limits the memory of a resent request. So if a submission has only simple commands,
            // attribute the delay to its size instead of treating the leader as stuck.
            let isDelayExplainedBySize: Bool = submission.hasOnlySimpleCommands
            submission.recordLostLeader(
                wasStuck: attempt.isLeaderStuck && !isDelayExplainedBySize, wasCommitting: wasCommitting)
            if submission.isSuspectedOfLeaderFailure, !isForWrites {
                submission.finish(.failed(.suspectedOfLeaderFailure))
            }
        }
    }

    private func abandon(_ current: InFlightBatch) {
        hasAbandonedBatch = isForWrites
        for submission in current.submissions { submission.finish(.failed(isForWrites ? .uncertain : .unavailable)) }
    }

    private func resendAfterUnknownOutcome(_ current: InFlightBatch, after backoff: UInt64 = retryDelay) {
        guard current.mode != .deletes else { return abandon(current) }
        var next = current
        (next.isAwaitingReply, next.mayBeApplied) = (false, true)
        if isForWrites { next.mode = .resent }
        inFlightBatch = next
        resendCount += 1
        pausedUntil = messageSender.host.now + backoff
    }

    private func deliver(_ responses: ArraySlice<Response>, to submissions: [Submission]) {
        var (remaining, respondedCount) = (responses, 0)
        var results: [[Response]] = []
        while respondedCount < submissions.count, !remaining.isEmpty {
            results.append(Array(remaining.prefix(submissions[respondedCount].requests.count)))
            remaining = remaining.dropFirst(submissions[respondedCount].requests.count)
            respondedCount += 1
        }
        queue.requeue(submissions[respondedCount...].filter { !$0.isSuspectedOfLeaderFailure })
        // If the executor ran only part of the batch, the last request that ran is the one that made the group commit
        // reach its limit.
        let wasSlow = messageSender.host.now >= attempt.startedAt + Self.slowBatchMilliseconds
        if respondedCount > 0, wasSlow || respondedCount < submissions.count {
            queue.recordHeavyClient(submissions[respondedCount - 1].client, wasSlow: wasSlow)
        }
        if isForWrites {
            queue.recordWriteBatch(
                submissionCount: respondedCount, responseCount: responses.count, now: messageSender.host.now)
        } else if respondedCount == submissions.count, !wasSlow {
            // The leader can run and verify the next reads while the listener writes these replies to their sockets.
            advance(now: messageSender.host.now)
        }
        for (submission, result) in zip(submissions, results) {
            let isPlaceholderResponse = submission.isSuspectedOfLeaderFailure && result.first == .reply([])
            submission.finish(isPlaceholderResponse ? .failed(.suspectedOfLeaderFailure) : .responses(result))
        }
        for submission in submissions[respondedCount...] where submission.isSuspectedOfLeaderFailure {
            submission.finish(.failed(.suspectedOfLeaderFailure))
        }
    }
}
