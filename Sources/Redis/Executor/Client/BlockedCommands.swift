import KVRedisCommands

/// A listener's blocking commands, such as BLPOP. Each command waits here, and runs again when the executor wakes it.
final class BlockedCommands {
    private final class BlockedCommand {
        var request: Request
        var waiter: Request.Waiter
        var client = ClientIdentity()
        /// The bytes of this command that count against its read-only token's quota.
        var chargedBytes = 0
        let completion: (Completion) -> Void
        let startedAt: UInt64
        /// When the command times out; `nil` until it has blocked.
        var timesOutAt: UInt64?
        var attempt: Submission?
        /// Whether a wake-up arrived during the current attempt.
        var hasPendingWakeUp = false
        var session: UInt64 = 0

        init(_ request: Request, id: UInt64, now: UInt64, completion: @escaping (Completion) -> Void) {
            self.request = request
            waiter = Request.Waiter(id: id)
            startedAt = now
            self.completion = completion
        }
    }

    /// How many milliseconds beyond the timeout to keep retrying a pop whose outcome is unknown. Giving up could lose
    /// the popped element, and clients of blocking commands expect to wait.
    private static let unknownOutcomeTimeout: UInt64 = 30_000

    /// The limit on the total size of one read-only token's blocked commands. The executor tracks each of their keys,
    /// and a write to a key reruns all commands that wait for that key.
    static let readOnlyQuotaBytes: Int = 4 << 20
    private static let quotaError = CommandError(
        "the blocked commands of a read-only token are limited to \(readOnlyQuotaBytes) bytes at a listener; wait for fewer streams"
    )

    private let messageSender: MessageSender
    private let submit: (Submission) -> Void
    private var commands: [UInt64: BlockedCommand] = [:]
    private var chargedBytesByToken: [String: Int] = [:]
    private var lastID: UInt64 = 0
    private var nextTimeoutAt = UInt64.max
    private var session: UInt64 = 0

    init(_ messageSender: MessageSender, submit: @escaping (Submission) -> Void) {
        self.messageSender = messageSender
        self.submit = submit
    }

    /// The number of commands that have blocked, which excludes those whose first attempt is still in progress.
    var count: Int { commands.values.count { $0.timesOutAt != nil } }

    /// Starts a blocking command, and returns its ID for `cancel`.
    func add(_ request: Request, from client: ClientIdentity, completion: @escaping (Completion) -> Void) -> UInt64 {
        lastID += 1
        let blocked = BlockedCommand(request, id: lastID, now: messageSender.host.now, completion: completion)
        blocked.client = client
        commands[lastID] = blocked
        startAttempt(blocked)
        return lastID
    }

    func cancel(_ id: UInt64) {
        remove(id)?.attempt?.cancel()
        messageSender.cancelledWaiters.append(id)
    }

    /// Makes the command time out now.
    func interrupt(_ id: UInt64) {
        commands[id]?.timesOutAt = 0
        if commands[id] != nil { wake(id) }
    }

    func wake(_ id: UInt64) {
        guard let blocked = commands[id] else { return messageSender.cancelledWaiters.append(id) }
        if blocked.attempt == nil { startAttempt(blocked) } else { blocked.hasPendingWakeUp = true }
    }

    /// Switches to a new session, which is the executor's state for this listener. Commands that blocked in an earlier
    /// session are retried, because the executor has no record of them in the new session.
    func begin(session: UInt64) {
        self.session = session
        retry { $0.session != session }
    }

    /// Fails the commands that have no attempt in progress, so that their clients can switch to another node.
    func failWaiting() {
        for id in commands.filter({ $0.value.attempt == nil }).keys.sorted() {
            messageSender.cancelledWaiters.append(id)
            remove(id)?.completion(.failed(.unavailable))
        }
    }

    func advance(now: UInt64) {
        if now >= nextTimeoutAt {
            retry { now >= $0.timesOutAt ?? .max }
            nextTimeoutAt = commands.values.lazy.filter { $0.attempt == nil }.compactMap(\.timesOutAt).min() ?? .max
        }
        if nextTimeoutAt != .max { messageSender.host.schedule(after: nextTimeoutAt - min(now, nextTimeoutAt)) }
    }

    @discardableResult
    private func remove(_ id: UInt64) -> BlockedCommand? {
        guard let blocked = commands.removeValue(forKey: id) else { return nil }
        if blocked.chargedBytes > 0 { chargedBytesByToken[blocked.client.token, default: 0] -= blocked.chargedBytes }
        return blocked
    }

    /// Charges a read-only token's command to the token's quota. Returns `false` if it would exceed the quota.
    private func chargeToQuota(_ blocked: BlockedCommand) -> Bool {
        guard !blocked.request.isWritePermitted else { return true }
        let (token, bytes) = (blocked.client.token, blocked.request.bytes)
        guard chargedBytesByToken[token, default: 0] + bytes <= Self.readOnlyQuotaBytes else { return false }
        chargedBytesByToken[token, default: 0] += bytes
        blocked.chargedBytes = bytes
        return true
    }

    private func retry(where isIncluded: (BlockedCommand) -> Bool) {
        let commandsToRetry = commands.values.filter { $0.attempt == nil && isIncluded($0) }
        for blocked in commandsToRetry.sorted(by: { $0.waiter.id < $1.waiter.id }) { startAttempt(blocked) }
    }

    /// Submits the command. A command that times out gets one last attempt, so that its null reply is linearizable like
    /// any read.
    private func startAttempt(_ blocked: BlockedCommand) {
        let now = messageSender.host.now
        blocked.waiter.isFinalAttempt = now >= blocked.timesOutAt ?? .max
        blocked.request.waiter = blocked.waiter
        blocked.hasPendingWakeUp = false
        let deadline = now + messageSender.settings.timeout
        let submission = Submission(
            [blocked.request], from: blocked.client, deadline: deadline,
            finalDeadline: deadline + Self.unknownOutcomeTimeout
        ) {
            [self] in receive($0, for: blocked)
        }
        blocked.attempt = submission
        submit(submission)
    }

    private func receive(_ completion: Completion, for blocked: BlockedCommand) {
        blocked.attempt = nil
        if case .responses(let responses) = completion,
            case .blocked(let session, let ticket, let timeout, let retryArguments)? = responses.first
        {
            guard blocked.chargedBytes > 0 || chargeToQuota(blocked) else {
                cancel(blocked.waiter.id)
                return blocked.completion(.responses([.reply(Self.quotaError.reply.encoded(as: .resp2))]))
            }
            if let retryArguments, let call = try? Request.Call(retryArguments) { blocked.request.body = .call(call) }
            let timesOutAt = blocked.timesOutAt ?? (timeout == 0 ? .max : blocked.startedAt + min(timeout, 1 << 62))
            (blocked.waiter.ticket, blocked.session, blocked.timesOutAt) = (ticket, session, timesOutAt)
            nextTimeoutAt = min(nextTimeoutAt, timesOutAt)
            // Also retry if the command blocked in another session, because no wake-up would then arrive. Such a
            // response may come from a deduplication record that an earlier leader wrote.
            if blocked.hasPendingWakeUp || session != self.session { startAttempt(blocked) }
            return
        }
        if completion == .failed(.unavailable), blocked.timesOutAt != nil, !blocked.waiter.isFinalAttempt {
            return startAttempt(blocked)
        }
        remove(blocked.waiter.id)
        if case .failed = completion { messageSender.cancelledWaiters.append(blocked.waiter.id) }
        blocked.completion(completion)
    }
}
