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
/// switches to the general path permanently after a request that `RequestHead.parse` cannot parse, or that the client
/// marks as its last.
final class FastPathHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    /// Output bypasses this handler.
    typealias OutboundIn = Never
    typealias OutboundOut = Never

    private enum State {
        /// The next bytes are the head of a request.
        case awaitingHead
        case receivingBody(RequestHead)
        case responding(isHeadMethod: Bool)
        /// A request is being forwarded to the general path, and this many of its bytes remain.
        case forwarding(Int)
        /// All further bytes of the connection go to the general path.
        case generalPathOnly
    }

    /// The maximum length of a request head in bytes. Longer heads go to the parser, which has its own limits.
    private static let maximumHeadLength = 8 << 10

    private let routes: [FastRoute]
    /// The route of the request in progress.
    private var currentRoute: FastRoute?
    private let connection: ConnectionGuard
    private let serverState: SharedServerState
    private var state = State.awaitingHead
    /// Unprocessed bytes: the beginning of a request, or requests that wait for an earlier response.
    private var inputBuffer = ByteBuffer()
    /// The memory reservation for a large request body, held until the response is ready.
    private var bodyLease: MemoryLease?
    private var startedAt = NIODeadline.now()
    private var isAdvancing = false
    /// Whether the fast path has not called `completion` yet.
    private var isAwaitingResponse: Bool = false
    /// Whether the closed socket still counts as open, so that the event loop outlives the task of its last request.
    private var delaysShutdown: Bool = false
    /// Whether bytes were forwarded to the parser since the last `channelReadComplete` event that it received.
    private var needsReadComplete = false
    private var isReadDeferred = false
    private var closesAfterResponse = false
    /// Whether the client has closed its side of the connection, and the later handlers have not been notified yet.
    /// They are notified once no responses are pending here.
    private var isInputCloseDeferred = false
    /// The last accepted `Host` value, cached because the next request usually repeats it.
    private var acceptedHost: String?
    private var lastToken: VerifiedToken?
    private var context: ChannelHandlerContext?
    /// The channel, cached because that is cheaper than getting it from the context each time.
    private var channel: (any Channel)?
    private lazy var remoteHost: String = channel?.remoteAddress?.ipAddress ?? ""
    private lazy var mayForward: Bool = channel.map(serverState.security.mayForward) ?? false
    /// The ID of the request in progress.
    private var requestID: String = ""
    /// Receives the response to the request in progress. One closure serves all requests, which saves allocations.
    private var completion: @Sendable (PreparedResponse) -> Void = { _ in }

    /// - Parameter routes: the routes that have a fast path, the most frequently used first.
    init(_ routes: [FastRoute], connection: ConnectionGuard, serverState: SharedServerState) {
        self.routes = routes
        self.connection = connection
        self.serverState = serverState
    }

    func handlerAdded(context: ChannelHandlerContext) {
        (self.context, channel) = (context, context.channel)
        let (loop, handler) = (context.eventLoop, NIOLoopBound(self, eventLoop: context.eventLoop))
        completion = { response in
            if loop.inEventLoop {
                handler.value.sendResponse(response)
            } else {
                loop.execute { handler.value.sendResponse(response) }
            }
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        (self.context, channel) = (nil, nil)
        completion = { _ in }
    }

    /// The capacity of the buffer for unprocessed input, in bytes.
    var bufferCapacity: Int { inputBuffer.capacity }

    // MARK: - Inbound

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !connection.isClosing else { return }
        connection.recordBytesArrived()
        var bytes = unwrapInboundIn(data)
        if inputBuffer.readableBytes == 0 {
            inputBuffer = bytes
        } else {
            // Discarding the bytes already read keeps the buffer from growing.
            inputBuffer.discardReadBytes()
            inputBuffer.writeBuffer(&bytes)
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
        if connection.isClosing || inputBuffer.readableBytes == 0 { inputBuffer = ByteBuffer() }
    }

    /// Advances the state machine by one step. Returns `false` if processing must wait for another event.
    private func step(_ context: ChannelHandlerContext) -> Bool {
        switch state {
        case .awaitingHead:
            guard inputBuffer.readableBytes > 0, channel?.isWritable == true else { return false }
            return beginRequest(context)
        case .receivingBody(let head):
            connection.recordActivity()
            guard connection.lastActivityAt - startedAt <= TimeAmount(serverState.limits.bodyTimeout) else {
                rejectSlowBody(head)
                return false
            }
            guard let body = inputBuffer.readSlice(length: head.contentLength) else { return false }
            respond(head, body, at: connection.lastActivityAt, context)
            return true
        case .forwarding(let remaining):
            guard inputBuffer.readableBytes > 0,
                let part = inputBuffer.readSlice(length: min(remaining, inputBuffer.readableBytes))
            else { return false }
            state = remaining == part.readableBytes ? .awaitingHead : .forwarding(remaining - part.readableBytes)
            forwardToParser(part, context)
            return true
        case .generalPathOnly:
            guard inputBuffer.readableBytes > 0 else { return false }
            let all = inputBuffer
            inputBuffer = ByteBuffer()
            forwardToParser(all, context)
            return true
        case .responding: return false
        }
    }

    private func beginRequest(_ context: ChannelHandlerContext) -> Bool {
        var parsedHead: RequestHead.ParsedHead?
        do throws(RequestHead.NeedsGeneralParser) {
            let limits = serverState.limits
            let lengthLimit = min(Self.maximumHeadLength, limits.maximumHeaderFieldLength)
            parsedHead = try RequestHead.parse(in: inputBuffer, maximumFields: limits.maximumHeaderCount)
            guard parsedHead?.length ?? inputBuffer.readableBytes <= lengthLimit else {
                throw RequestHead.NeedsGeneralParser()
            }
        } catch {
            state = .generalPathOnly
            return true
        }
        guard var parsed = parsedHead.take() else { return false }
        guard parsed.isFastPathEligible, connection.hasNoPendingResponses,
            parsed.head.clusterID.map({ serverState.clusterGuard.matchesCachedID($0) }) ?? true,
            let fastRoute = routes.first(where: { $0.route.handles(parsed.head.path) }),
            parsed.head.contentLength <= fastRoute.fastPath.maximumBodyLength, fastRoute.fastPath.handles(parsed.head),
            fastRoute.route.supportsInputs(parsed.head), acceptsHost(parsed.head.host),
            authorize(&parsed.head, fastRoute.route)
        else {
            // Bytes that follow a client's last request are left for the parser to reject.
            state = parsed.head.shouldClose ? .generalPathOnly : .forwarding(parsed.length + parsed.head.contentLength)
            return true
        }
        currentRoute = fastRoute
        inputBuffer.moveReaderIndex(forwardBy: parsed.length)
        startedAt = .now()
        guard let body = inputBuffer.readSlice(length: parsed.head.contentLength) else {
            state = .receivingBody(parsed.head)
            return true
        }
        respond(parsed.head, body, at: startedAt, context)
        return true
    }

    private func forwardToParser(_ part: ByteBuffer, _ context: ChannelHandlerContext) {
        needsReadComplete = true
        context.fireChannelRead(wrapInboundOut(part))
    }

    private func acceptsHost(_ host: String?) -> Bool {
        guard let host else { return false }
        if host == acceptedHost { return true }
        guard serverState.hosts.accepts(host) else { return false }
        acceptedHost = host
        return true
    }

    /// Whether the sender's token permits the request. If it does, sets `head.grant`. If not, the general path sends
    /// the error.
    private func authorize(_ head: inout RequestHead, _ route: Route) -> Bool {
        guard let grant = serverState.security.authorize(head, route.access, lastToken: &lastToken),
            connection.admit(for: grant)
        else { return false }
        head.grant = grant
        head.grant.address = remoteHost
        if let mark = head.internalMark { head.grant.writesInternalRecords = mark == "true" }
        if let claimed = head.forwardedClient, AuditedRequest.isAddress(claimed), mayForward {
            head.grant.address = claimed
        }
        return true
    }

    private func respond(
        _ head: RequestHead, _ body: ByteBuffer, at time: NIODeadline, _ context: ChannelHandlerContext
    ) {
        state = .responding(isHeadMethod: head.method == .head)
        connection.recordRequestArrived(at: time)
        if head.shouldClose { closesAfterResponse = true }
        requestID = head.requestID ?? serverState.requestIDs.make()
        if case let cost = body.readableBytes * BodyReader.costPerByte, cost > MemoryBudget.exemptBytes {
            bodyLease = MemoryLease(serverState.requestBodyBudget, readOnlyTokenName: head.grant.readOnlyTokenName)
            guard bodyLease?.reserveTotal(cost) == true else {
                return sendResponse(Problem.requestMemoryExhausted.preparedResponse(requestID: requestID))
            }
        }
        isAwaitingResponse = true
        currentRoute?.fastPath.respond(
            head, body: body, requestID: requestID, on: context.eventLoop, completion: completion)
    }

    private func rejectSlowBody(_ head: RequestHead) {
        state = .responding(isHeadMethod: head.method == .head)
        closesAfterResponse = true
        requestID = head.requestID ?? serverState.requestIDs.make()
        sendResponse(Problem.bodyTooSlow.preparedResponse(requestID: requestID))
    }

    /// Forwards the event to the later handlers only if this read passed data to them.
    func channelReadComplete(context: ChannelHandlerContext) {
        if exchange(&needsReadComplete, with: false) { return context.fireChannelReadComplete() }
        // The later handlers are idle, so they have no reason to delay the next read. Request the read here, so that
        // the channel need not pass its own read request through all of those handlers.
        if case .responding = state, inputBuffer.readableBytes == 0 { context.read() }
    }

    func read(context: ChannelHandlerContext) {
        if isBusy, inputBuffer.readableBytes > 0 { isReadDeferred = true } else { context.read() }
    }

    // MARK: - Outbound

    private func sendResponse(_ response: PreparedResponse) {
        (bodyLease, isAwaitingResponse) = (nil, false)
        if exchange(&delaysShutdown, with: false) { serverState.shutdownState.socketClosed() }
        guard case .responding(let isHeadMethod) = state, channel?.isActive == true else { return }
        // `state` stays `.responding` until `didSend`, so no other request begins while the response is being written.
        // The channel may close during the write, which changes `state`.
        let (shouldClose, status) = (
            closesAfterResponse || serverState.shutdownState.isShuttingDown, response.status.code
        )
        guard isHeadMethod || response.body.count <= BodyPieces.maximumLength && response.nextPart == nil else {
            return connection.sendInPieces(response, requestID: requestID, shouldClose: shouldClose) { [self] in
                // Server shutdown may have begun after the head was sent.
                if closesAfterResponse, !shouldClose {
                    context?.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
                }
                didSend(status: status)
            }
        }
        connection.send(response, requestID: requestID, omitsBody: isHeadMethod, shouldClose: shouldClose)
        didSend(status: status)
    }

    private func didSend(status: Int) {
        if case .responding = state { state = .awaitingHead }
        serverState.metrics.recordRequest(
            metricsLabelIndex: currentRoute?.metricsLabelIndex ?? 0, status: status,
            microseconds: UInt64((connection.lastActivityAt - startedAt).nanoseconds / 1_000))
        if !isAdvancing, let context { resume(context) }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable, !isAdvancing { resume(context) }
        context.fireChannelWritabilityChanged()
    }

    /// Resumes processing the buffered bytes.
    private func resume(_ context: ChannelHandlerContext) {
        advance(context)
        if needsReadComplete {
            needsReadComplete = false
            context.fireChannelReadComplete()
        }
        guard !isBusy else { return }
        if isReadDeferred {
            isReadDeferred = false
            context.read()
        }
        if isInputCloseDeferred {
            isInputCloseDeferred = false
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        }
    }

    /// Whether a response is in progress here, or requests are waiting for the client to read earlier responses.
    private var isBusy: Bool {
        switch state {
        case .responding: true
        case .awaitingHead: inputBuffer.readableBytes > 0 && channel?.isWritable == false
        case .receivingBody, .forwarding, .generalPathOnly: false
        }
    }

    // MARK: - Closing

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent { closesAfterResponse = true }
        switch (event, state) {
        case (is ChannelShouldQuiesceEvent, .receivingBody), (is ChannelShouldQuiesceEvent, .responding):
            break
        case (let event as ChannelEvent, _) where event == .inputClosed && isBusy:
            isInputCloseDeferred = true
        default:
            context.fireUserInboundEventTriggered(event)
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        inputBuffer = ByteBuffer()
        state = .generalPathOnly
        delaysShutdown = isAwaitingResponse
        if delaysShutdown { serverState.shutdownState.socketOpened() }
        context.fireChannelInactive()
    }
}
