import DequeModule
import KVProtocols
import KVRedisCommands
import KVRedisExecutor

/// What a `Pipeline` must do for one command.
enum Action {
    /// Sends an encoded reply.
    case reply(Bytes)
    /// Submits a request to the executor.
    case request(Request)
    /// Runs a closure once the earlier commands have their replies. The closure passes an encoded reply to `finish`.
    case deferred((_ finish: @escaping (Bytes) -> Void) -> Void)
    /// Announces a subscription change to the executor. The announcement starts when the earlier requests have their
    /// replies, without waiting for earlier announcements.
    case subscriptionAnnouncement(SubscriptionAnnouncement)
}

/// Runs a connection's commands in the order in which they arrived, and keeps their replies in that order. One
/// `Pipeline` lasts as long as its connection. In contrast, "the client's pipeline" is one series of commands that the
/// client sends without waiting for replies.
final class Pipeline {
    /// The approximate memory of a closed connection's session, in bytes.
    private static let sessionBytes: Int = 4 << 10

    private let listener: Listener
    private let session: Session
    private var onProgress: (() -> Void)?
    private var actions: Deque<Action> = []
    private var actionBytes = 0
    private var output = OutputQueue()
    private var submissionHandle: DatabaseClient.Handle?
    /// The error that replaces the null reply of a command that CLIENT UNBLOCK has interrupted.
    private var unblockError: CommandError?
    private(set) var isAwaitingResult = false
    /// Whether the request in flight is a blocking command, such as BLPOP.
    private(set) var isBlocked = false
    /// The number of queued actions up to and including the last request whose result can change the session, such as
    /// WATCH. No further command is parsed until this is 0.
    private var barrierActionCount = 0
    private var subscriptionAnnouncementCount = 0
    /// Whether a write may have taken effect since the connection was last idle.
    private var mayHaveWritten = false
    /// The encoded error for the remaining requests of the client's pipeline. When a request fails, the later requests
    /// that the client sent without waiting for its reply fail too.
    private var rejection: Bytes?
    private var hasNewRejection = false
    private var isReadInFlight = false
    /// The bytes that this pipeline has added to the listener's `abandonedBytes`.
    private var abandonedBytes: Int = 0

    /// - Parameter onProgress: called when a result has arrived.
    init(listener: Listener, session: Session, onProgress: @escaping () -> Void) {
        self.listener = listener
        self.session = session
        self.onProgress = onProgress
    }

    var isEmpty: Bool { actions.isEmpty }
    var bufferBytes: Int { actionBytes + output.byteCount }

    var outputBytes: Int { output.byteCount }
    private var isAbandoned: Bool { onProgress == nil }

    /// Whether a read is in progress, and no write waits behind it.
    var isOnlyReading: Bool {
        isReadInFlight && !actions.contains { if case .request(let request) = $0 { request.mayWrite } else { false } }
    }

    var hasSpace: Bool {
        barrierActionCount == 0 && actions.count < ListenerLimits.maximumPipelinedCommands
            && actionBytes < ListenerLimits.readAheadBytes
    }

    func add(_ action: Action) {
        if case .request(let request) = action, request.changesSession { barrierActionCount = actions.count + 1 }
        if case .subscriptionAnnouncement = action { subscriptionAnnouncementCount += 1 }
        actionBytes += Self.bytes(of: action)
        actions.append(action)
    }

    /// Adds a published message to the output. While subscription announcements are queued, the message is queued
    /// behind them, so that it cannot overtake the confirmation of its subscription.
    func addPublishedMessage(_ message: Bytes) {
        if subscriptionAnnouncementCount > 0 { add(.reply(message)) } else { output.append(message) }
    }

    func takeOutput() -> OutputQueue { exchange(&output, with: OutputQueue()) }

    /// Returns whether a request has failed since the last call of this method.
    func takeNewRejection() -> Bool { exchange(&hasNewRejection, with: false) }

    /// Detaches the pipeline from its closed connection. Submitted writes still run, as they do in Redis when a client
    /// disconnects without reading. They no longer count towards the connections' buffers, so
    /// `ListenerLimits.maximumAbandonedBytes` limits them instead. Otherwise, clients could keep reconnecting to queue
    /// more writes.
    func abandon() {
        let size: Int = actionBytes + Self.sessionBytes
        for case .subscriptionAnnouncement(let announcement) in actions {
            announcement.detach(with: listener.databaseClient)
        }
        (onProgress, actions, actionBytes, output) = (nil, [], 0, OutputQueue())
        guard let handle = submissionHandle.take() else { return }
        if isBlocked || isReadInFlight { return handle.cancel() }
        let queued: Int = listener.databaseClient.queuedWriteCount(of: handle)
        guard queued > 0 else { return }
        guard listener.abandonedBytes + size <= ListenerLimits.maximumAbandonedBytes else {
            listener.metrics.notAppliedCommands.increment(queued)
            return handle.cancel()
        }
        abandonedBytes = size
        listener.abandonedBytes += size
    }

    /// Ends a blocking command as its timeout would. Returns whether a command was blocked.
    func unblock(with error: CommandError?) -> Bool {
        guard isBlocked else { return false }
        unblockError = error
        submissionHandle?.interrupt()
        return true
    }

    /// Runs the queued actions in order until an action has to wait.
    /// - Parameter hasClientPipelineEnded: whether the client's pipeline has ended, and all its commands have been
    ///   added.
    func advance(maySubmit: Bool, hasClientPipelineEnded: Bool) {
        while !isAwaitingResult, let first = actions.first {
            switch first {
            case .reply(let reply):
                finishFirstAction(with: reply)
            case .request(let request):
                if let rejection {
                    fail(request, with: rejection)
                    listener.metrics.notAppliedCommands.increment()
                } else if maySubmit {
                    submit()
                } else {
                    return
                }
            case .deferred(let start):
                var isStarting = true
                isAwaitingResult = true
                start { [self] reply in
                    isAwaitingResult = false
                    finishFirstAction(with: reply)
                    if !isStarting { onProgress?() }
                }
                isStarting = false
            case .subscriptionAnnouncement(let announcement):
                if !announcement.isDone { startSubscriptionAnnouncements() }
                guard announcement.isDone else { return }
                subscriptionAnnouncementCount -= 1
                finishFirstAction(with: announcement.confirmations)
            }
        }
        if actions.isEmpty, hasClientPipelineEnded { (mayHaveWritten, rejection) = (false, nil) }
    }

    /// Starts the subscription announcements that precede the next request. Later announcements must wait, because a
    /// PUBLISH must not see a subscription that the same connection makes after the PUBLISH.
    private func startSubscriptionAnnouncements() {
        for action in actions {
            if case .request = action { return }
            guard case .subscriptionAnnouncement(let announcement) = action, !announcement.isStarted else { continue }
            announcement.start(with: listener.databaseClient) { [self] in onProgress?() }
        }
    }

    private func submit() {
        var requests: [Request] = []
        collecting: for action in actions {
            switch action {
            case .reply: continue
            case .deferred, .subscriptionAnnouncement: break collecting
            case .request(let request):
                let mustBeAlone = request.mustBeSubmittedAlone
                if requests.isEmpty || !mustBeAlone { requests.append(request) }
                if mustBeAlone { break collecting }
            }
        }
        (isAwaitingResult, isBlocked) = (true, requests[0].isBlocking)
        isReadInFlight = !requests.contains(where: \.mayWrite)
        let startedAt = listener.nowMicroseconds
        // Capture the token name and address now, because the connection may be closed by the time the result arrives.
        let auditIdentity: (token: String?, address: String)? =
            !isReadInFlight && requests.contains(where: FlushCommandAudit.mayFlush)
            ? (listener.access == nil ? nil : session.user, listener.connections[session.id]?.address ?? "") : nil
        submissionHandle = listener.databaseClient.submit(requests, from: session.identity) { [self] completion in
            listener.recordCompletion(completion, requests: requests, from: session, startedAt: startedAt)
            if let auditIdentity,
                listener.flushCommandAudit?.record(
                    requests, completion, token: auditIdentity.token, client: auditIdentity.address) != false
            {
                listener.databaseClient.census.invalidate()
            }
            (isAwaitingResult, isBlocked, isReadInFlight, submissionHandle) = (false, false, false, nil)
            guard !isAbandoned else { return listener.abandonedBytes -= abandonedBytes }
            complete(requests, completion)
            onProgress?()
        }
    }

    private func complete(_ requests: [Request], _ completion: Completion) {
        if let error = unblockError.take(),
            completion == .responses([.reply(Reply.nullArray.encoded(as: requests[0].protocolVersion))])
        {
            return fail(requests[0], with: error.reply.encoded(as: .resp2))
        }
        switch completion {
        case .responses(let responses):
            for (request, response) in zip(requests, responses) {
                outputReadyReplies()
                mayHaveWritten = mayHaveWritten || request.mayWrite
                finish(request, with: response)
            }
        case .failed(let failure):
            let error = Self.error(for: failure, mayHaveWritten: mayHaveWritten).reply.encoded(as: .resp2)
            for request in requests {
                outputReadyReplies()
                fail(request, with: error)
            }
            rejection =
                failure == .uncertain || failure == .suspectedOfLeaderFailure
                ? Self.abortedError.reply.encoded(as: .resp2) : error
            hasNewRejection = true
        }
    }

    private func fail(_ request: Request, with error: Bytes) { finish(request, with: .reply(error)) }

    private func finish(_ request: Request, with response: Response) {
        let reply = session.complete(request, with: response)
        finishFirstAction(with: request.suppressesReply ? [] : reply)
    }

    private func outputReadyReplies() {
        while case .reply(let reply)? = actions.first { finishFirstAction(with: reply) }
    }

    private func finishFirstAction(with reply: Bytes) {
        guard !isAbandoned else { return }
        output.append(reply)
        actionBytes -= Self.bytes(of: actions.removeFirst())
        barrierActionCount = max(barrierActionCount - 1, 0)
    }

    private static func bytes(of action: Action) -> Int {
        switch action {
        case .reply(let reply): reply.count
        case .request(let request): request.bytes
        case .subscriptionAnnouncement(let announcement): announcement.confirmations.count
        case .deferred: 0
        }
    }

    // MARK: Errors

    private static let abortedError = CommandError(
        code: "ABORTED", "the command was not applied, but earlier commands of its pipeline may have been")

    /// The error reply for a failure. Clients repeat a whole pipeline after LOADING, so LOADING is sent only if no
    /// command of the pipeline took effect.
    private static func error(for failure: Failure, mayHaveWritten: Bool) -> CommandError {
        switch failure {
        case .uncertain: CommandError(code: "UNCERTAIN", "the write may take effect now, later or never")
        case .unavailable where mayHaveWritten: abortedError
        case .unavailable:
            CommandError(
                code: "LOADING",
                "the database is unavailable and the command was not applied; retry later, check `kv status` for failed nodes or full disks, or repeat its restore if that was interrupted"
            )
        case .suspectedOfLeaderFailure:
            CommandError(
                code: "BUSY",
                "the command was not applied, because a leader failed while running it or its batch; check the nodes' logs before repeating it"
            )
        case .diskFull: .diskFull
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
