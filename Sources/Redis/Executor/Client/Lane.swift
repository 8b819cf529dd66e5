import KVOperations
import KVProtocols
import KVRedisCommands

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

    /// What is known about the outstanding attempt.
    private struct Attempt {
        var id: UInt64 = 0
        var startedAt: UInt64 = 0
        var hasPinged = false
        /// The leader has answered a ping, but not the batch.
        var isStuck = false
        var hasLostLeader = false
        /// Until when its size may explain the lack of a response.
        var transferEnd: UInt64 = 0
    }

    private static let batchRequests = 1_000
    private static let batchBytes = 1 << 20
    /// In milliseconds. Most failures are reported sooner, by a closed link or a new leader.
    private static let attemptTimeout: UInt64 = 5_000
    /// A large batch gets longer: it crosses two links, which may be as slow as 10 Mbit/s.
    private static let bytesPerMillisecond: Int = 500
    private static let retryPause: UInt64 = 10
    private static let pingDelay: UInt64 = 500
    /// A read that was sent this long ago is worth cancelling at the leader.
    private static let cancelDelay: UInt64 = 100
    /// The client that ended a batch which took this long has to let the others go first.
    private static let slowBatch: UInt64 = 250

    /// Clients that were just answered usually send again, and the syncs of a small group commit cost more than its
    /// commands. So after a batch of this size, the next one waits briefly for them.
    private static let gatheringLoad = 8...128
    private static let gatheringMilliseconds: UInt64 = 2

    private let courier: Courier
    private let progress: LeaderProgress
    /// The queue length and the time at which that wait ends.
    private var gathering = (count: 0, until: UInt64(0))
    private let isForWrites: Bool
    private var queue: [Submission] = []
    private var flight: Flight?
    private var attempt = Attempt()
    /// Since when no attempt has been answered; `nil` if the last one was.
    private var failingSince: UInt64?
    /// While the leader is overloaded: the time that a write needs for another attempt. With less, it would probably be
    /// in flight at its deadline, and end with an unknown outcome instead of a rejection.
    private var margin: UInt64 = 0
    /// The client that has used up the last batch.
    private var heavyClient: (client: ClientIdentity, wasSlow: Bool)?
    private var lastNumber: UInt64 = 0
    /// An abandoned batch may still be on its way. It must not take effect after a later one.
    private var hasAbandonedBatch = false
    private var pausedUntil: UInt64 = 0
    private var checkedAt: UInt64 = 0
    private(set) var batches: UInt64 = 0
    private(set) var resends: UInt64 = 0

    init(_ courier: Courier, isForWrites: Bool) {
        (self.courier, progress, self.isForWrites) = (courier, LeaderProgress(courier), isForWrites)
    }

    var isIdle: Bool { flight == nil && queue.isEmpty }

    func add(_ submission: Submission) {
        queue.append(submission)
        if flight == nil { courier.host.schedule(after: 0) }
    }

    func isNext(_ submission: Submission) -> Bool { flight == nil && queue.first === submission }

    func noteLostLeader() { attempt.hasLostLeader = true }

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
        if flight?.isOutstanding == true, !attempt.hasPinged, now >= attempt.startedAt + Self.pingDelay { ping() }
        courier.host.schedule(after: Self.retryPause)
    }

    private func expire(now: UInt64) {
        checkedAt = now
        // Reads keep waiting for their turn at a leader that works.
        let isPatient = !isForWrites && now < (failingSince ?? now) + courier.settings.timeout
        if let oldest = flight?.submissions.first ?? queue.first { progress.watch(oldest.deadline, now: now) }
        let transferEnd: UInt64 = flight?.isOutstanding == true && failingSince == nil ? attempt.transferEnd : 0
        let isOverdue: (Submission) -> Bool = { [margin, progress] in
            now + margin >= progress.extending(isPatient ? $0.finalDeadline : $0.deadline, transferEnd: transferEnd)
        }
        let overdue = queue.filter(isOverdue)
        queue.removeAll { isOverdue($0) || !$0.isOpen }
        for submission in overdue { submission.finish(.failed(.unavailable)) }
        guard let current = flight else { return }
        for submission in current.submissions
        where now >= progress.extending(submission.finalDeadline, transferEnd: transferEnd) {
            submission.finish(.failed(isForWrites ? .uncertain : .unavailable))
        }
        guard !current.submissions.contains(where: \.isOpen) else { return }
        if !current.isOutstanding {
            hasAbandonedBatch = isForWrites
            flight = nil
        } else if !isForWrites, !current.submissions.isEmpty, now >= attempt.startedAt + Self.cancelDelay {
            // The executor cancels a read when the next batch arrives, even an empty one.
            attempt.id += 1
            flight = makeFlight() ?? flight(of: [])
        }
    }

    /// Moves the heavy client's token, or else its connection, behind the others.
    /// Returns how many submissions the next batch may have.
    private func takeTurns() -> Int {
        guard let (heavy, wasSlow) = heavyClient.take() else { return queue.count }
        let hasOtherToken = queue.contains { $0.client.token != heavy.token }
        let isHeavy: (Submission) -> Bool = { hasOtherToken ? $0.client.token == heavy.token : $0.client == heavy }
        let others = queue.filter { !isHeavy($0) }
        queue = others + queue.filter(isHeavy)
        // Replies leave together, so the others would still wait if the slow client were in their batch.
        return wasSlow && !others.isEmpty ? others.count : queue.count
    }

    private func makeFlight() -> Flight? {
        var (count, requests, bytes) = (0, 0, 0)
        let limit = queue.isEmpty ? 0 : takeTurns()
        for submission in queue[..<limit] {
            requests += submission.requests.count
            bytes += submission.requests.reduce(0) { $0 + $1.bytes }
            guard count == 0 || requests <= Self.batchRequests && bytes <= Self.batchBytes else { break }
            count += 1
        }
        let submissions = queue[..<count].filter(\.isOpen)
        queue.removeFirst(count)
        return submissions.isEmpty ? nil : flight(of: submissions)
    }

    private func flight(of submissions: [Submission]) -> Flight {
        lastNumber += 1
        batches += 1
        for submission in submissions { submission.isSent = true }
        let mode: Batch.Mode = isForWrites ? hasAbandonedBatch ? .fencing : .writes : .reads
        return Flight(submissions: submissions, number: lastNumber, sentAt: courier.host.wall, mode: mode)
    }

    private func send() {
        guard var current = flight else { return }
        current.isOutstanding = true
        flight = current
        let requests = current.submissions.flatMap { $0.requests(atLevel: courier.host.level) }
        let batch = Batch(
            mode: current.mode, number: current.number, sentAt: current.sentAt, valueBytes: courier.settings.valueBytes,
            requests: requests)
        let transfer = UInt64(requests.reduce(0) { $0 + $1.bytes } / Self.bytesPerMillisecond)
        let (timeout, startedAt) = (Self.attemptTimeout * min(current.timeouts + 1, 6) + transfer, courier.host.now)
        attempt = Attempt(id: attempt.id + 1, startedAt: startedAt, transferEnd: startedAt + transfer)
        courier.send(.batch(batch), timeout: timeout) { [self, id = attempt.id] in
            guard id == attempt.id else { return }
            if courier.host.now >= startedAt + timeout { flight?.timeouts += 1 }
            receive($0)
        }
    }

    /// A leader of any release rejects an empty message as failed, even while its worker thread is busy.
    private func ping() {
        attempt.hasPinged = true
        guard flight?.submissions.allSatisfy(\.isPlain) == false else { return }
        courier.host.call([], timeout: Self.attemptTimeout) { [self, id = attempt.id] in
            if id == attempt.id, $0 == .refused(.failed) { attempt.isStuck = true }
        }
    }

    private func receive(_ reply: ApplicationReply) {
        guard let current = flight.take() else { return }
        defer { courier.host.schedule(after: 0) }
        let (took, timeout): (UInt64, UInt64) = (courier.host.now - attempt.startedAt, courier.settings.timeout)
        let isOverloaded: Bool = isForWrites && reply == .refused(.overloaded)
        margin = isOverloaded ? min(max(margin, 3 * took, timeout / 8), timeout / 2) : 0
        if case .response = reply { failingSince = nil } else { failingSince = failingSince ?? courier.host.now }
        switch reply {
        case .response(let bytes):
            guard let responses = try? Response.list(from: bytes) else { return retryUnknown(current) }
            if current.mode.needsRecord { hasAbandonedBatch = false }
            deliver(responses[...], to: current.submissions)
        case .unknown:
            if attempt.hasLostLeader { suspect(current.submissions) }
            retryUnknown(current)
        case .refused(.full) where current.mayBeApplied:
            // The leader runs each resend before it rejects it. That looks like progress, but must not extend the wait.
            let isOverdue: Bool = current.submissions.allSatisfy { courier.host.now >= $0.finalDeadline }
            if isOverdue { abandon(current) } else { retryUnknown(current) }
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
            // The leader runs a batch before it rejects it, which takes CPU time from the flush that it waits for.
            pausedUntil = courier.host.now + max(Self.retryPause, isOverloaded ? min(took, margin / 4) : 0)
        }
    }

    /// A suspected write stays in its batch as a blank. The resent batch then returns its response if it was applied,
    /// and otherwise ensures that it never will be.
    private func suspect(_ submissions: [Submission]) {
        let wasCommitting: Bool = progress.committingAt.map { $0 > attempt.startedAt } ?? false
        for submission in submissions {
            // From this level on, the next leader limits its memory.
            let isBulk: Bool = courier.host.level >= ClusterLevel.cautiousResends && submission.isBulk
            submission.noteLostLeader(wasStuck: attempt.isStuck && !isBulk, wasCommitting: wasCommitting)
            if submission.isSuspected, !isForWrites { submission.finish(.failed(.suspected)) }
        }
    }

    private func abandon(_ current: Flight) {
        hasAbandonedBatch = isForWrites
        for submission in current.submissions { submission.finish(.failed(isForWrites ? .uncertain : .unavailable)) }
    }

    private func retryUnknown(_ current: Flight) {
        guard current.mode != .deletes else { return abandon(current) }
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
        queue.insert(contentsOf: submissions[reached...].filter { !$0.isSuspected }, at: 0)
        // The executor stops after the request that fills its group commit.
        let wasSlow = courier.host.now >= attempt.startedAt + Self.slowBatch
        if reached > 0, wasSlow || reached < submissions.count {
            heavyClient = (submissions[reached - 1].client, wasSlow)
        }
        if isForWrites, Self.gatheringLoad.contains(reached), responses.count <= Self.gatheringLoad.upperBound {
            gathering = ((queue.count + reached) * 7 / 8, courier.host.now + Self.gatheringMilliseconds)
        }
        for (submission, result) in zip(submissions, results) {
            let isBlank = submission.isSuspected && result.first == .reply([])
            submission.finish(isBlank ? .failed(.suspected) : .responses(result))
        }
        for submission in submissions[reached...] where submission.isSuspected {
            submission.finish(.failed(.suspected))
        }
    }
}
