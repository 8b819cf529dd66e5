import KVOperations
import KVRedisCommands

/// Requests of one client that run in order.
final class Submission {
    let requests: [Request]
    /// When it fails if it is known to have had no effect, and when it fails in any case.
    let deadline: UInt64
    let finalDeadline: UInt64
    private var completion: ((Completion) -> Void)?

    init(_ requests: [Request], deadline: UInt64, finalDeadline: UInt64, completion: @escaping (Completion) -> Void) {
        (self.requests, self.deadline, self.finalDeadline) = (requests, deadline, finalDeadline)
        self.completion = completion
    }

    var isOpen: Bool { completion != nil }

    func finish(_ result: Completion) { completion.take()?(result) }
    func cancel() { completion = nil }
}

/// Sends submissions to the executor in numbered batches, one at a time. A batch whose outcome is unknown is resent
/// under the same number, and the executor's deduplication record makes it take effect once.
final class Lane {
    private struct Flight {
        let submissions: [Submission]
        let number: UInt64
        let sentAt: UInt64
        var mode: Batch.Mode
        /// The attempts that timed out. Only these extend the timeout, for which a lost response stalls the lane.
        var timeouts: UInt64 = 0
        var isOutstanding = false
        /// Whether an attempt has ended with an unknown outcome.
        var mayBeApplied = false
    }

    private static let batchRequests = 1_000
    private static let batchBytes = 1 << 20
    /// In milliseconds. Most failures are reported sooner, by a closed link or a new leader.
    private static let attemptTimeout: UInt64 = 5_000
    private static let retryPause: UInt64 = 10

    /// Clients that were just answered usually send again, and the syncs of a small group commit cost more than its
    /// commands. So after a batch of this size, the next one waits briefly for them.
    private static let gatheringLoad = 8...128
    private static let gatheringMilliseconds: UInt64 = 2

    private let courier: Courier
    /// The queue length and the time at which that wait ends.
    private var gathering = (count: 0, until: UInt64(0))
    private let isForWrites: Bool
    private var queue: [Submission] = []
    private var flight: Flight?
    private var lastNumber: UInt64 = 0
    /// An abandoned batch may still be on its way. It must not take effect after a later one.
    private var hasAbandonedBatch = false
    private var pausedUntil: UInt64 = 0
    private var checkedAt: UInt64 = 0
    private(set) var batches: UInt64 = 0
    private(set) var resends: UInt64 = 0

    init(_ courier: Courier, isForWrites: Bool) { (self.courier, self.isForWrites) = (courier, isForWrites) }

    var isIdle: Bool { flight == nil && queue.isEmpty }

    func add(_ submission: Submission) {
        queue.append(submission)
        if flight == nil { courier.host.schedule(after: 0) }
    }

    func advance(now: UInt64) {
        guard !isIdle else { return }
        if now >= checkedAt + Self.retryPause { expire(now: now) }
        if flight == nil, queue.count < gathering.count, now < gathering.until {
            return courier.host.schedule(after: gathering.until - now)
        }
        if now >= pausedUntil {
            if flight == nil { flight = makeFlight() }
            if flight?.isOutstanding == false { send() }
        }
        courier.host.schedule(after: Self.retryPause)
    }

    private func expire(now: UInt64) {
        checkedAt = now
        let overdue = queue.filter { now >= $0.deadline }
        queue.removeAll { now >= $0.deadline || !$0.isOpen }
        for submission in overdue { submission.finish(.failed(.unavailable)) }
        guard let current = flight else { return }
        for submission in current.submissions where now >= submission.finalDeadline {
            submission.finish(.failed(isForWrites ? .uncertain : .unavailable))
        }
        guard !current.isOutstanding, !current.submissions.contains(where: \.isOpen) else { return }
        hasAbandonedBatch = isForWrites
        flight = nil
    }

    private func makeFlight() -> Flight? {
        var (count, requests, bytes) = (0, 0, 0)
        for submission in queue {
            requests += submission.requests.count
            bytes += submission.requests.reduce(0) { $0 + $1.bytes }
            guard count == 0 || requests <= Self.batchRequests && bytes <= Self.batchBytes else { break }
            count += 1
        }
        let submissions = queue[..<count].filter(\.isOpen)
        queue.removeFirst(count)
        guard !submissions.isEmpty else { return nil }
        lastNumber += 1
        batches += 1
        let mode: Batch.Mode = isForWrites ? hasAbandonedBatch ? .fencing : .writes : .reads
        return Flight(submissions: submissions, number: lastNumber, sentAt: courier.host.wall, mode: mode)
    }

    private func send() {
        guard var current = flight else { return }
        current.isOutstanding = true
        flight = current
        let requests = current.submissions.flatMap { submission in
            submission.isOpen ? submission.requests : submission.requests.map { _ in Request(.answered([])) }
        }
        let batch = Batch(
            mode: current.mode, number: current.number, sentAt: current.sentAt, valueBytes: courier.settings.valueBytes,
            requests: requests)
        let (timeout, startedAt) = (Self.attemptTimeout * min(current.timeouts + 1, 6), courier.host.now)
        courier.send(.batch(batch), timeout: timeout) { [self] in
            if courier.host.now >= startedAt + timeout { flight?.timeouts += 1 }
            receive($0)
        }
    }

    private func receive(_ reply: ApplicationReply) {
        guard let current = flight.take() else { return }
        defer { courier.host.schedule(after: 0) }
        switch reply {
        case .response(let bytes):
            guard let responses = try? Response.list(from: bytes) else { return retryUnknown(current) }
            if current.mode.needsRecord { hasAbandonedBatch = false }
            deliver(responses[...], to: current.submissions)
        case .unknown:
            retryUnknown(current)
        case .refused where current.mayBeApplied, .unsupported where current.mayBeApplied:
            retryUnknown(current)
        case .refused(.full) where current.mode == .writes || current.mode == .fencing:
            flight = Flight(
                submissions: current.submissions, number: current.number, sentAt: current.sentAt, mode: .deletes)
        case .refused(.full):
            for submission in current.submissions { submission.finish(.failed(.diskFull)) }
        case .unsupported:
            for submission in current.submissions { submission.finish(.failed(.unsupported)) }
        case .refused:
            queue.insert(contentsOf: current.submissions, at: 0)
            pausedUntil = courier.host.now + Self.retryPause
        }
    }

    private func retryUnknown(_ current: Flight) {
        guard current.mode != .deletes else {
            hasAbandonedBatch = true
            for submission in current.submissions { submission.finish(.failed(.uncertain)) }
            return
        }
        var next = current
        (next.isOutstanding, next.mayBeApplied) = (false, true)
        if isForWrites { next.mode = .repeated }
        flight = next
        resends += 1
        pausedUntil = courier.host.now + Self.retryPause
    }

    private func deliver(_ responses: ArraySlice<Response>, to submissions: [Submission]) {
        var (rest, reached) = (responses, 0)
        var results: [[Response]] = []
        while reached < submissions.count, !rest.isEmpty {
            results.append(Array(rest.prefix(submissions[reached].requests.count)))
            rest = rest.dropFirst(submissions[reached].requests.count)
            reached += 1
        }
        queue.insert(contentsOf: submissions[reached...], at: 0)
        if isForWrites, Self.gatheringLoad.contains(reached), responses.count <= Self.gatheringLoad.upperBound {
            gathering = ((queue.count + reached) * 7 / 8, courier.host.now + Self.gatheringMilliseconds)
        }
        for (submission, result) in zip(submissions, results) { submission.finish(.responses(result)) }
    }
}
