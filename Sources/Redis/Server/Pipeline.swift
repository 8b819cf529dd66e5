import KVProtocols
import KVRedisCommands
import KVRedisExecutor

/// What a `Pipeline` must do for one command.
enum Action {
    /// Sends an encoded reply.
    case reply(Bytes)
    case request(Request)
    /// Runs a closure once the earlier commands have their replies. The closure passes an encoded reply to `finish`.
    case deferred((_ finish: @escaping (Bytes) -> Void) -> Void)
    /// Reports a subscription change to the executor. The report starts when the earlier requests have their replies,
    /// without waiting for earlier reports.
    case announcement(Announcement)
}

/// Runs a connection's commands in program order, and keeps their replies in that order.
final class Pipeline {
    /// The approximate memory of a closed connection's session, in bytes.
    private static let sessionBytes: Int = 4 << 10

    private let listener: Listener
    private let session: Session
    private var onProgress: (() -> Void)?
    private var actions: ArraySlice<Action> = []
    private var actionBytes = 0
    private var output = OutputQueue()
    private var handle: DatabaseClient.Handle?
    /// The error that replaces the null reply of a command that CLIENT UNBLOCK has interrupted.
    private var interruption: CommandError?
    private(set) var isWaiting = false
    private(set) var isBlocked = false
    /// The number of queued actions up to and including the last request whose result later commands depend on. No
    /// further command is parsed until this is 0.
    private var barrier = 0
    private var announcementCount = 0
    /// Whether a write may have taken effect since the connection was last idle.
    private var hasApplied = false
    /// The encoded error for the rest of a failed pipeline. After a failure, the requests that the client sent without
    /// waiting for that reply fail too.
    private var rejection: Bytes?
    private var hasNewRejection = false
    private var isSubmissionRead = false
    /// The bytes that this pipeline has added to the listener's `abandonedBytes`.
    private var abandonedBytes: Int = 0

    /// - Parameter onProgress: called when a result has arrived.
    init(listener: Listener, session: Session, onProgress: @escaping () -> Void) {
        self.listener = listener
        self.session = session
        self.onProgress = onProgress
    }

    var isEmpty: Bool { actions.isEmpty }
    var bufferBytes: Int { actionBytes + output.count }

    var outputBytes: Int { output.count }
    private var isAbandoned: Bool { onProgress == nil }

    /// Whether a read is in progress, and no write waits behind it.
    var isOnlyReading: Bool {
        isSubmissionRead && !actions.contains { if case .request(let request) = $0 { request.mayWrite } else { false } }
    }

    var hasSpace: Bool {
        barrier == 0 && actions.count < ListenerLimits.pipelinedCommands && actionBytes < ListenerLimits.readAheadBytes
    }

    func add(_ action: Action) {
        if case .request(let request) = action, request.changesSession { barrier = actions.count + 1 }
        if case .announcement = action { announcementCount += 1 }
        actionBytes += Self.bytes(of: action)
        actions.append(action)
    }

    /// Adds a published message. The message must not overtake the confirmation of its subscription.
    func push(_ message: Bytes) {
        if announcementCount > 0 { add(.reply(message)) } else { output.append(message) }
    }

    func takeOutput() -> OutputQueue { exchange(&output, with: OutputQueue()) }

    /// Returns whether a request has failed since the last call of this method.
    func takeNewRejection() -> Bool { exchange(&hasNewRejection, with: false) }

    /// Detaches the pipeline from its closed connection. Submitted writes still run, as they do when a Redis client
    /// disconnects without reading. These writes no longer count towards the connections' buffers, so they have a
    /// separate limit. Without that limit, clients could reconnect and queue more writes.
    func abandon() {
        let size: Int = actionBytes + Self.sessionBytes
        for case .announcement(let announcement) in actions { announcement.detach(with: listener.client) }
        (onProgress, actions, actionBytes, output) = (nil, [], 0, OutputQueue())
        guard let handle = handle.take() else { return }
        if isBlocked || isSubmissionRead { return handle.cancel() }
        let queued: Int = listener.client.queuedRequests(of: handle)
        guard queued > 0 else { return }
        guard listener.abandonedBytes + size <= ListenerLimits.abandonedBytes else {
            listener.metrics.notApplied.count(queued)
            return handle.cancel()
        }
        abandonedBytes = size
        listener.abandonedBytes += size
    }

    /// Ends a blocking command as its timeout would. Returns whether a command was blocked.
    func unblock(with error: CommandError?) -> Bool {
        guard isBlocked else { return false }
        interruption = error
        handle?.interrupt()
        return true
    }

    /// Runs the queued actions in order until an action has to wait.
    /// - Parameter isInputDrained: whether the client's pipeline has ended, and all its commands have been added.
    func advance(maySubmit: Bool, isInputDrained: Bool) {
        while !isWaiting, let first = actions.first {
            switch first {
            case .reply(let reply):
                finishFirst(with: reply)
            case .request(let request):
                if let rejection {
                    fail(request, with: rejection)
                    listener.metrics.notApplied.count()
                } else if maySubmit {
                    submit()
                } else {
                    return
                }
            case .deferred(let start):
                var isStarting = true
                isWaiting = true
                start { [self] reply in
                    isWaiting = false
                    finishFirst(with: reply)
                    if !isStarting { onProgress?() }
                }
                isStarting = false
            case .announcement(let announcement):
                if !announcement.isDone { startAnnouncements() }
                guard announcement.isDone else { return }
                announcementCount -= 1
                finishFirst(with: announcement.confirmations)
            }
        }
        if actions.isEmpty, isInputDrained { (hasApplied, rejection) = (false, nil) }
    }

    /// Starts the subscription reports that precede the next request. Later reports must wait, because a PUBLISH must
    /// not see a subscription that the same connection makes after the PUBLISH.
    private func startAnnouncements() {
        for action in actions {
            if case .request = action { return }
            guard case .announcement(let announcement) = action, !announcement.isStarted else { continue }
            announcement.start(with: listener.client) { [self] in onProgress?() }
        }
    }

    private func submit() {
        var requests: [Request] = []
        collecting: for action in actions {
            switch action {
            case .reply: continue
            case .deferred, .announcement: break collecting
            case .request(let request):
                let isAlone = request.mustBeSubmittedAlone
                if requests.isEmpty || !isAlone { requests.append(request) }
                if isAlone { break collecting }
            }
        }
        (isWaiting, isBlocked) = (true, requests[0].isBlocking)
        isSubmissionRead = !requests.contains(where: \.mayWrite)
        let startedAt = listener.microseconds
        // Capture the token name and address now, because the connection may have closed when the result arrives.
        let auditIdentity: (token: String?, address: String)? =
            !isSubmissionRead && requests.contains(where: FlushAudit.mayFlush)
            ? (listener.access == nil ? nil : session.user, listener.connections[session.id]?.address ?? "") : nil
        handle = listener.client.submit(requests, from: session.identity) { [self] completion in
            listener.note(completion, requests: requests, from: session, startedAt: startedAt)
            if let auditIdentity,
                listener.flushAudit?.record(
                    requests, completion, token: auditIdentity.token, client: auditIdentity.address) != false
            {
                listener.client.census.invalidate()
            }
            (isWaiting, isBlocked, isSubmissionRead, handle) = (false, false, false, nil)
            guard !isAbandoned else { return listener.abandonedBytes -= abandonedBytes }
            complete(requests, completion)
            onProgress?()
        }
    }

    private func complete(_ requests: [Request], _ completion: Completion) {
        if let error = interruption.take(),
            completion == .responses([.reply(Reply.nullArray.encoded(as: requests[0].version))])
        {
            return fail(requests[0], with: error.reply.encoded(as: .resp2))
        }
        switch completion {
        case .responses(let responses):
            for (request, response) in zip(requests, responses) {
                finishReplies()
                hasApplied = hasApplied || request.mayWrite
                finish(request, with: response)
            }
        case .failed(let failure):
            let error = Self.error(for: failure, hasApplied: hasApplied).reply.encoded(as: .resp2)
            for request in requests {
                finishReplies()
                fail(request, with: error)
            }
            rejection = failure == .uncertain || failure == .suspected ? Self.aborted.reply.encoded(as: .resp2) : error
            hasNewRejection = true
        }
    }

    private func fail(_ request: Request, with error: Bytes) { finish(request, with: .reply(error)) }

    private func finish(_ request: Request, with response: Response) {
        let reply = session.complete(request, with: response)
        finishFirst(with: request.isSilent ? [] : reply)
    }

    private func finishReplies() {
        while case .reply(let reply)? = actions.first { finishFirst(with: reply) }
    }

    private func finishFirst(with reply: Bytes) {
        guard !isAbandoned else { return }
        output.append(reply)
        actionBytes -= Self.bytes(of: actions[actions.startIndex])
        // Free the action explicitly, because an `ArraySlice` keeps removed elements alive.
        actions[actions.startIndex] = .reply([])
        actions.removeFirst()
        barrier = max(barrier - 1, 0)
    }

    private static func bytes(of action: Action) -> Int {
        switch action {
        case .reply(let reply): reply.count
        case .request(let request): request.bytes
        case .announcement(let announcement): announcement.confirmations.count
        case .deferred: 0
        }
    }

    // MARK: Errors

    private static let aborted = CommandError(
        code: "ABORTED", "the command was not applied, but earlier commands of its pipeline may have been")

    /// The error reply for a failure. Clients repeat a whole pipeline after LOADING, so LOADING is sent only if no
    /// command of the pipeline took effect.
    private static func error(for failure: Failure, hasApplied: Bool) -> CommandError {
        switch failure {
        case .uncertain: CommandError(code: "UNCERTAIN", "the write may take effect now, later or never")
        case .unavailable where hasApplied: aborted
        case .unavailable:
            CommandError(
                code: "LOADING",
                "the database is unavailable and the command was not applied; retry later, check `kv status` for failed nodes or full disks, or repeat its restore if that was interrupted"
            )
        case .suspected:
            CommandError(
                code: "BUSY",
                "the command was not applied, because a leader failed while running it or its batch; check the nodes' logs before repeating it"
            )
        case .diskFull: .diskFull
        case .unsupported:
            CommandError(
                "Redis needs cluster level \(ClusterLevel.applications), and requests above 40 MiB need the next one; upgrade all nodes and run `kv upgrade finish`"
            )
        }
    }
}

extension Request {
    /// Whether later commands depend on the request's result.
    fileprivate var changesSession: Bool {
        switch body {
        case .watch: true
        case .transaction(let steps, _):
            steps.contains { if case .call(let call) = $0 { call.command.name == "select" } else { false } }
        case .call, .subscribe, .responded: false
        }
    }
}
