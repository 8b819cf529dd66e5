import KVRedisCommands

/// A listener's blocking commands, such as BLPOP. Each command waits here, and runs again when the executor wakes it.
final class BlockedCommands {
    private final class Blocked {
        var request: Request
        var waiter: Request.Waiter
        var client = ClientIdentity()
        /// The bytes charged to a read-only token's quota for this command.
        var chargedBytes = 0
        let completion: (Completion) -> Void
        let startedAt: UInt64
        /// When the command times out; `nil` until it has blocked.
        var expiresAt: UInt64?
        var attempt: Submission?
        /// Whether a wake-up arrived during the current attempt.
        var isWoken = false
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
    static let readOnlyBytes: Int = 4 << 20
    private static let overQuota = CommandError(
        "the blocked commands of a read-only token are limited to \(readOnlyBytes) bytes at a listener; wait for fewer streams"
    )

    private let messageSender: MessageSender
    private let submit: (Submission) -> Void
    private var commands: [UInt64: Blocked] = [:]
    private var chargedBytes: [String: Int] = [:]
    private var lastID: UInt64 = 0
    private var nextExpiry = UInt64.max
    private var session: UInt64 = 0

    init(_ messageSender: MessageSender, submit: @escaping (Submission) -> Void) {
        self.messageSender = messageSender
        self.submit = submit
    }

    /// The number of commands that have blocked, which excludes those whose first attempt is still in progress.
    var count: Int { commands.values.count { $0.expiresAt != nil } }

    /// Starts a blocking command, and returns its ID for `cancel`.
    func add(_ request: Request, from client: ClientIdentity, completion: @escaping (Completion) -> Void) -> UInt64 {
        lastID += 1
        let blocked = Blocked(request, id: lastID, now: messageSender.host.now, completion: completion)
        blocked.client = client
        commands[lastID] = blocked
        attempt(blocked)
        return lastID
    }

    func cancel(_ id: UInt64) {
        remove(id)?.attempt?.cancel()
        messageSender.cancelledWaiters.append(id)
    }

    func interrupt(_ id: UInt64) {
        commands[id]?.expiresAt = 0
        if commands[id] != nil { wake(id) }
    }

    func wake(_ id: UInt64) {
        guard let blocked = commands[id] else { return messageSender.cancelledWaiters.append(id) }
        if blocked.attempt == nil { attempt(blocked) } else { blocked.isWoken = true }
    }

    /// Switches to a new session with the executor. Commands that blocked in an earlier session are retried, because
    /// the executor has no record of them in the new session.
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
        if now >= nextExpiry {
            retry { now >= $0.expiresAt ?? .max }
            nextExpiry = commands.values.lazy.filter { $0.attempt == nil }.compactMap(\.expiresAt).min() ?? .max
        }
        if nextExpiry != .max { messageSender.host.schedule(after: nextExpiry - min(now, nextExpiry)) }
    }

    @discardableResult
    private func remove(_ id: UInt64) -> Blocked? {
        guard let blocked = commands.removeValue(forKey: id) else { return nil }
        if blocked.chargedBytes > 0 { chargedBytes[blocked.client.token, default: 0] -= blocked.chargedBytes }
        return blocked
    }

    /// Charges a read-only token's command to the token's quota. Returns `false` if it would exceed the quota.
    private func charge(_ blocked: Blocked) -> Bool {
        guard !blocked.request.isWritePermitted else { return true }
        let (token, bytes) = (blocked.client.token, blocked.request.bytes)
        guard chargedBytes[token, default: 0] + bytes <= Self.readOnlyBytes else { return false }
        chargedBytes[token, default: 0] += bytes
        blocked.chargedBytes = bytes
        return true
    }

    private func retry(where isIncluded: (Blocked) -> Bool) {
        let due = commands.values.filter { $0.attempt == nil && isIncluded($0) }
        for blocked in due.sorted(by: { $0.waiter.id < $1.waiter.id }) { attempt(blocked) }
    }

    /// Submits the command. A timeout triggers one last attempt, so that the null reply is linearizable like any read.
    private func attempt(_ blocked: Blocked) {
        let now = messageSender.host.now
        blocked.waiter.isLast = now >= blocked.expiresAt ?? .max
        blocked.request.waiter = blocked.waiter
        blocked.isWoken = false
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

    private func receive(_ completion: Completion, for blocked: Blocked) {
        blocked.attempt = nil
        if case .responses(let responses) = completion,
            case .blocked(let session, let ticket, let timeout, let retry)? = responses.first
        {
            guard blocked.chargedBytes > 0 || charge(blocked) else {
                cancel(blocked.waiter.id)
                return blocked.completion(.responses([.reply(Self.overQuota.reply.encoded(as: .resp2))]))
            }
            if let retry, let call = try? Request.Call(retry) { blocked.request.body = .call(call) }
            let expiresAt = blocked.expiresAt ?? (timeout == 0 ? .max : blocked.startedAt + min(timeout, 1 << 62))
            (blocked.waiter.ticket, blocked.session, blocked.expiresAt) = (ticket, session, expiresAt)
            nextExpiry = min(nextExpiry, expiresAt)
            // Retry if the response is from another session: it may come from the deduplication record of an earlier
            // leader.
            if blocked.isWoken || session != self.session { attempt(blocked) }
            return
        }
        if completion == .failed(.unavailable), blocked.expiresAt != nil, !blocked.waiter.isLast {
            return attempt(blocked)
        }
        remove(blocked.waiter.id)
        if case .failed = completion { messageSender.cancelledWaiters.append(blocked.waiter.id) }
        blocked.completion(completion)
    }
}
