internal import HTTPTypes
internal import KVLimits
internal import KVSecurity
internal import NIOCore

/// Offers each request on a connection to a `FastPath` first, working on the raw bytes before they reach NIO's HTTP
/// parser. Handles one request at a time. If a client pipelines requests, or does not read earlier responses, its
/// requests wait here and reading from the socket stops.
///
/// Requests that no fast path accepts take the general path, through the parser and Hummingbird. They are forwarded one
/// at a time as long as it is clear where each ends, so the next request may use the fast path again. The connection
/// switches to the general path permanently after a request that `RequestHead.find` cannot parse, or that the client
/// marks as its last.
final class FastPathHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    /// Output bypasses this handler.
    typealias OutboundIn = Never
    typealias OutboundOut = Never

    private enum State {
        /// The next bytes are the head of a request.
        case open
        case receiving(RequestHead)
        case responding(isHead: Bool)
        /// A request is being forwarded to the general path, and this many of its bytes remain.
        case forwarding(Int)
        case general
    }

    /// The maximum length of a request head in bytes. Longer heads go to the parser, which has its own limits.
    private static let maximumHeadLength = 8 << 10

    private let routes: [FastRoute]
    /// The route of the request in progress.
    private var current: FastRoute?
    private let connection: ConnectionGuard
    private let serverState: SharedServerState
    private var state = State.open
    /// Unprocessed bytes: the beginning of a request, or requests that wait for an earlier response.
    private var received = ByteBuffer()
    /// The memory reservation for a large request body, held until the response is ready.
    private var bodyLease: MemoryLease?
    private var startedAt = NIODeadline.now()
    private var isAdvancing = false
    private var hasForwarded = false
    private var isReadDeferred = false
    private var closesAfterResponse = false
    /// Whether the client has closed its side of the connection, and the later handlers have not been notified yet.
    /// They are notified once no responses are pending here.
    private var isInputClosed = false
    /// The last accepted `Host` value, cached because the next request usually repeats it.
    private var acceptedHost: String?
    private var context: ChannelHandlerContext?
    /// The channel, cached because that is cheaper than getting it from the context each time.
    private var channel: (any Channel)?
    /// The ID of the request in progress.
    private var requestID: String = ""
    /// Receives the response to the request in progress. One closure serves all requests, which saves allocations.
    private var completion: @Sendable (Document) -> Void = { _ in }

    /// - Parameter routes: the routes that have a fast path, the most frequently used first.
    init(_ routes: [FastRoute], connection: ConnectionGuard, serverState: SharedServerState) {
        self.routes = routes
        self.connection = connection
        self.serverState = serverState
    }

    func handlerAdded(context: ChannelHandlerContext) {
        (self.context, channel) = (context, context.channel)
        let (loop, handler) = (context.eventLoop, NIOLoopBound(self, eventLoop: context.eventLoop))
        completion = { document in
            if loop.inEventLoop {
                handler.value.finish(document)
            } else {
                loop.execute { handler.value.finish(document) }
            }
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        (self.context, channel) = (nil, nil)
        completion = { _ in }
    }

    /// The memory in bytes that the waiting requests use.
    var capacity: Int { received.capacity }

    // MARK: - Inbound

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !connection.isClosing else { return }
        connection.noteBytesArrived()
        var bytes = unwrapInboundIn(data)
        if received.readableBytes == 0 {
            received = bytes
        } else {
            // Discarding the bytes already read keeps the buffer from growing.
            received.discardReadBytes()
            received.writeBuffer(&bytes)
        }
        advance(context)
    }

    /// Processes as many of the received bytes as possible. This is a loop with a reentrancy guard, because a response
    /// may complete synchronously.
    private func advance(_ context: ChannelHandlerContext) {
        guard !isAdvancing else { return }
        isAdvancing = true
        while !connection.isClosing, step(context) {}
        isAdvancing = false
        // An idle connection keeps no receive buffer.
        if connection.isClosing || received.readableBytes == 0 { received = ByteBuffer() }
    }

    /// Advances the state machine by one step. Returns `false` if processing must wait for another event.
    private func step(_ context: ChannelHandlerContext) -> Bool {
        switch state {
        case .open:
            guard received.readableBytes > 0, channel?.isWritable == true else { return false }
            return begin(context)
        case .receiving(let head):
            connection.noteActivity()
            guard connection.lastActivity - startedAt <= TimeAmount(serverState.limits.bodyTimeout) else {
                rejectSlowBody(head)
                return false
            }
            guard let body = received.readSlice(length: head.contentLength) else { return false }
            respond(head, body, at: connection.lastActivity, context)
            return true
        case .forwarding(let rest):
            guard received.readableBytes > 0,
                let part = received.readSlice(length: min(rest, received.readableBytes))
            else { return false }
            state = rest == part.readableBytes ? .open : .forwarding(rest - part.readableBytes)
            forwardToParser(part, context)
            return true
        case .general:
            guard received.readableBytes > 0 else { return false }
            let all = received
            received = ByteBuffer()
            forwardToParser(all, context)
            return true
        case .responding: return false
        }
    }

    private func begin(_ context: ChannelHandlerContext) -> Bool {
        var whole: RequestHead.Found?
        do throws(RequestHead.NeedsGeneralParser) {
            let limits = serverState.limits
            let lengthLimit = min(Self.maximumHeadLength, limits.maximumHeaderFieldLength)
            whole = try RequestHead.find(in: received, maximumFields: limits.maximumHeaderCount)
            guard whole?.length ?? received.readableBytes <= lengthLimit else { throw RequestHead.NeedsGeneralParser() }
        } catch {
            state = .general
            return true
        }
        guard var found = whole.take() else { return false }
        guard found.isPlain, connection.hasNoPendingResponses,
            found.head.clusterID.map({ serverState.cluster.recognizes($0) }) ?? true,
            let fast = routes.first(where: { $0.route.handles(found.head.path) }),
            found.head.contentLength <= fast.path.maximumBodyLength, fast.path.handles(found.head),
            fast.route.supportsInputs(found.head), isAccepted(found.head.host), isAdmitted(&found.head, fast.route)
        else {
            // Bytes that follow a client's last request are left for the parser to reject.
            state = found.head.shouldClose ? .general : .forwarding(found.length + found.head.contentLength)
            return true
        }
        current = fast
        received.moveReaderIndex(forwardBy: found.length)
        startedAt = .now()
        guard let body = received.readSlice(length: found.head.contentLength) else {
            state = .receiving(found.head)
            return true
        }
        respond(found.head, body, at: startedAt, context)
        return true
    }

    private func forwardToParser(_ part: ByteBuffer, _ context: ChannelHandlerContext) {
        hasForwarded = true
        context.fireChannelRead(wrapInboundOut(part))
    }

    private func isAccepted(_ host: String?) -> Bool {
        guard let host else { return false }
        if host == acceptedHost { return true }
        guard serverState.hosts.accepts(host) else { return false }
        acceptedHost = host
        return true
    }

    /// Whether the sender's token permits the request. If it does, sets `head.grant`. If not, the general path sends
    /// the error.
    private func isAdmitted(_ head: inout RequestHead, _ route: Route) -> Bool {
        guard let grant = serverState.security.admit(head, route.access), connection.assign(to: grant) else {
            return false
        }
        head.grant = grant
        return true
    }

    private func respond(
        _ head: RequestHead, _ body: ByteBuffer, at time: NIODeadline, _ context: ChannelHandlerContext
    ) {
        state = .responding(isHead: head.method == .head)
        connection.noteRequestArrived(at: time)
        if head.shouldClose { closesAfterResponse = true }
        requestID = head.requestID ?? serverState.requestIDs.make()
        if case let cost = body.readableBytes * BodyReader.costPerByte, cost > MemoryBudget.exemptBytes {
            bodyLease = MemoryLease(serverState.bodies, reader: head.grant.reader)
            guard bodyLease?.reserve(cost) == true else {
                return finish(Problem.bodiesFull.document(requestID: requestID))
            }
        }
        current?.path.respond(head, body: body, requestID: requestID, on: context.eventLoop, completion: completion)
    }

    private func rejectSlowBody(_ head: RequestHead) {
        state = .responding(isHead: head.method == .head)
        closesAfterResponse = true
        requestID = head.requestID ?? serverState.requestIDs.make()
        finish(Problem.bodyTooSlow.document(requestID: requestID))
    }

    /// Forwards the event to the later handlers only if this read passed data to them.
    func channelReadComplete(context: ChannelHandlerContext) {
        if exchange(&hasForwarded, with: false) { return context.fireChannelReadComplete() }
        // The later handlers are idle, so they have no reason to delay the next read. Request the read here, so that
        // the channel need not pass its own read request through all of those handlers.
        if case .responding = state, received.readableBytes == 0 { context.read() }
    }

    func read(context: ChannelHandlerContext) {
        if isBusy, received.readableBytes > 0 { isReadDeferred = true } else { context.read() }
    }

    // MARK: - Outbound

    private func finish(_ document: Document) {
        bodyLease = nil
        guard case .responding(let isHead) = state, channel?.isActive == true else { return }
        // No other request begins while the response is being written. The channel may close during the write.
        let (shouldClose, status) = (
            closesAfterResponse || serverState.shutdownState.isShuttingDown, document.status.code
        )
        guard isHead || document.body.count <= BodyPieces.length && document.rest == nil else {
            return connection.sendInPieces(document, requestID: requestID, shouldClose: shouldClose) { [self] in
                // Server shutdown may have begun after the head was sent.
                if closesAfterResponse, !shouldClose {
                    context?.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
                }
                didSend(status: status)
            }
        }
        connection.send(document, requestID: requestID, isHead: isHead, shouldClose: shouldClose)
        didSend(status: status)
    }

    private func didSend(status: Int) {
        if case .responding = state { state = .open }
        serverState.metrics.count(
            label: current?.label ?? 0, status: status,
            microseconds: UInt64((connection.lastActivity - startedAt).nanoseconds / 1_000))
        if !isAdvancing, let context { resume(context) }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable, !isAdvancing { resume(context) }
        context.fireChannelWritabilityChanged()
    }

    /// Resumes processing the buffered bytes.
    private func resume(_ context: ChannelHandlerContext) {
        advance(context)
        if hasForwarded {
            hasForwarded = false
            context.fireChannelReadComplete()
        }
        guard !isBusy else { return }
        if isReadDeferred {
            isReadDeferred = false
            context.read()
        }
        if isInputClosed {
            isInputClosed = false
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        }
    }

    /// Whether a response is in progress here, or requests are waiting for the client to read earlier responses.
    private var isBusy: Bool {
        switch state {
        case .responding: true
        case .open: received.readableBytes > 0 && channel?.isWritable == false
        case .receiving, .forwarding, .general: false
        }
    }

    // MARK: - Closing

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent { closesAfterResponse = true }
        switch (event, state) {
        case (is ChannelShouldQuiesceEvent, .receiving), (is ChannelShouldQuiesceEvent, .responding):
            break
        case (let event as ChannelEvent, _) where event == .inputClosed && isBusy:
            isInputClosed = true
        default:
            context.fireUserInboundEventTriggered(event)
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        received = ByteBuffer()
        state = .general
        context.fireChannelInactive()
    }
}
