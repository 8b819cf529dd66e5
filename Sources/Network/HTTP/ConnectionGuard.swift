internal import HTTPTypes
internal import KVLimits
internal import KVSecurity
internal import NIOCore
internal import NIOHTTP1

/// Manages an HTTP connection. This handler follows the HTTP parser in the channel pipeline, and does the following:
/// - Sends a problem document and closes the connection if the parser rejects a request, because such a request never
///   reaches a handler.
/// - Sends `100 Continue` to clients that wait for it before sending a body.
/// - Flushes pending output before the connection closes.
/// - Closes idle connections.
final class ConnectionGuard: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    /// The largest `Content-Length` that gets a `100 Continue`. A longer body is rejected before the client sends it.
    private static let maximumContinueLength = 256 << 20
    /// How long a closing connection waits for a client that reads nothing. Such a connection delays process shutdown.
    private static let closingTimeout = Duration.seconds(5)
    /// How long an idle connection stays open when the server stops.
    private static let shutdownGracePeriod = Duration.milliseconds(300)
    /// How long `closeWithRejection` keeps discarding input before it closes the connection, unless the client closes
    /// it first.
    private static let lingerTimeout = TimeAmount.milliseconds(500)
    /// How long a connection may stay unauthenticated when the server is near its connection limit.
    private static let authenticationTimeout = TimeAmount.seconds(1)

    private let serverState: SharedServerState
    private var responseEncoder: PreparedResponseEncoder
    private var context: ChannelHandlerContext?
    /// The pipeline context of the HTTP response encoder. Responses that are already encoded are written through this
    /// context, which bypasses the encoder.
    private var encoderContext: ChannelHandlerContext?
    /// The number of requests that have begun to arrive and whose responses are not completely written.
    private var pendingResponses = 0
    /// Whether a request's head has arrived, but not the end of its body.
    private var isReceiving = false
    /// The problem to send after the responses to earlier requests. Once it is set, no more input is read.
    private var pendingRejection: Problem?
    private var hasSentRejection = false
    /// Whether the connection closes as soon as the pending output has been sent. No more input is read.
    private(set) var isClosing = false
    /// Whether bytes have arrived since the last response, which means that a request has begun. It starts as `true`,
    /// so that a new connection does not get the longer timeout that applies between requests.
    private var hasRequestBegun = true
    /// Whether the client uses HTTP/1.0, which has no chunked encoding, so closing the connection ends the body.
    private var isHTTP10Client = false
    /// Whether the connection closes after its next response, or soon if no request follows. This is set during server
    /// shutdown, and for clients that do not use keep-alive.
    private var closesAfterNextResponse = false
    /// Whether the head of the current response was written without `Connection: close`, so another request may follow.
    private var hasPromisedKeepAlive = false
    /// When the client last sent or read data, or the server last wrote a response.
    private(set) var lastActivityAt = NIODeadline.now()
    /// The number of written bytes that the OS had not accepted at the last check.
    private var lastUnsentBytes = 0
    private var idleCheck: Scheduled<Void>?
    /// The timer for `authenticationTimeout`. If the server requires tokens, it runs until the connection has
    /// authenticated a request.
    private var authenticationCheck: Scheduled<Void>?
    /// This connection's permit from the connection limit for read-only tokens; `nil` unless the latest request used
    /// such a token.
    private var readOnlyPermit: ConnectionLimit.Permit?

    init(_ serverState: SharedServerState, encoderContext: ChannelHandlerContext) {
        self.serverState = serverState
        self.encoderContext = encoderContext
        responseEncoder = PreparedResponseEncoder(dateHeader: serverState.dateHeader)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        scheduleIdleCheck(after: currentIdleTimeout)
        if serverState.security.access != nil { scheduleAuthenticationCheck() }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        idleCheck?.cancel()
        authenticationCheck.take()?.cancel()
        self.context = nil
        encoderContext = nil
        readOnlyPermit = nil
    }

    /// Records that a request has authenticated with `grant`. If that is a read-only token, the connection and its
    /// unread output count against the token's share of the server's limits.
    /// - Returns: `false` if the token has too many connections.
    func admit(for grant: Grant) -> Bool {
        authenticationCheck.take()?.cancel()
        let tokenName = grant.readOnlyTokenName
        guard tokenName != readOnlyPermit?.tokenName else { return true }
        readOnlyPermit = nil
        guard let tokenName else { return true }
        readOnlyPermit = serverState.readOnlyConnectionLimit.acquirePermit(for: tokenName)
        return readOnlyPermit != nil
    }

    // MARK: - Timeouts

    /// The time after which an inactive connection is closed. The timeout is longer between requests, so that the
    /// client usually closes first. Proxies and clients keep a connection open for their next request, and that request
    /// fails if the server closes the connection just as it is sent.
    private var currentIdleTimeout: TimeAmount {
        let limit = serverState.limits.idleTimeout
        if isClosing { return TimeAmount(min(limit, ConnectionGuard.closingTimeout)) }
        let isBetweenRequests = pendingResponses == 0 && !isReceiving && !hasRequestBegun && lastUnsentBytes == 0
        return TimeAmount(isBetweenRequests ? max(limit, serverState.limits.keepAlive) : limit)
    }

    private func scheduleIdleCheck(after wait: TimeAmount) {
        idleCheck?.cancel()
        idleCheck = context?.eventLoop.assumeIsolated().scheduleTask(in: wait) { [weak self] in self?.closeIfIdle() }
    }

    /// Closes the connection if it has been inactive for too long. The server may take any time to handle a request,
    /// and the client may read the response slowly. The client must, however, keep sending its request and keep
    /// reading.
    private func closeIfIdle() {
        guard let context, context.channel.isActive else { return }
        let before = lastUnsentBytes
        lastUnsentBytes = unsentBytes(context)
        if lastUnsentBytes != before { lastActivityAt = .now() }
        let limit = currentIdleTimeout
        let idle = NIODeadline.now() - lastActivityAt
        if lastUnsentBytes == 0, !isClosing, pendingResponses > (isReceiving ? 1 : 0) {
            scheduleIdleCheck(after: limit)
        } else if idle >= limit, lastUnsentBytes == 0, pendingResponses == 0, !isReceiving, !isClosing {
            closeWithRejection(.idleTimeout, context)
        } else if idle >= limit {
            reportTruncatedBody(context)
            context.close(promise: nil)
        } else {
            // Check again within `idleTimeout`, because a request may begin during the wait, and that shorter timeout
            // then applies.
            scheduleIdleCheck(after: min(limit - idle, TimeAmount(serverState.limits.idleTimeout)))
        }
    }

    private func scheduleAuthenticationCheck() {
        authenticationCheck = context?.eventLoop.assumeIsolated().scheduleTask(in: Self.authenticationTimeout) {
            [weak self] in
            self?.closeIfUnauthenticated()
        }
    }

    /// Closes an unauthenticated connection if the server is near its connection limit, so that such connections cannot
    /// lock out valid clients. A request that needs no token, such as a probe, still gets its response.
    private func closeIfUnauthenticated() {
        guard let context, !isClosing else { return }
        let limit = serverState.limits.maximumConnections
        let isSending = unsentBytes(context) > 0
        guard serverState.shutdownState.openSocketCount >= limit - limit / 8,
            isSending || pendingResponses <= (isReceiving ? 1 : 0)
        else { return scheduleAuthenticationCheck() }
        guard isSending || isReceiving else { return closeWithRejection(.idleTimeout, context) }
        reportTruncatedBody(context)
        context.close(promise: nil)
    }

    private func unsentBytes(_ context: ChannelHandlerContext) -> Int {
        do {
            return try context.channel.syncOptions?.getOption(.bufferedWritableBytes) ?? 0
        } catch {
            return 0  // a closed channel has nothing to send
        }
    }

    // MARK: - Inbound

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isClosing, pendingRejection == nil else { return }
        lastActivityAt = .now()
        var isStartOfRequest = false
        switch unwrapInboundIn(data) {
        case .head(let head):
            guard head.hasValidHostField else { return reject(.malformedRequest) }
            pendingResponses += 1
            isReceiving = true
            isStartOfRequest = true
            isHTTP10Client = head.version == .http1_0
            closesAfterNextResponse =
                closesAfterNextResponse || isHTTP10Client || !head.isKeepAlive
                || serverState.shutdownState.isShuttingDown
            if pendingResponses == 1, head.headers.first(name: "expect")?.lowercased() == "100-continue",
                (head.headers.first(name: "content-length").flatMap { Int($0) } ?? 0)
                    <= ConnectionGuard.maximumContinueLength
            {
                let head = HTTPResponseHead(version: .http1_1, status: .continue)
                context.writeAndFlush(wrapOutboundOut(.head(head)), promise: nil)
            }
        case .body: break
        case .end: isReceiving = false
        }
        context.fireChannelRead(data)
        if closesAfterNextResponse, isStartOfRequest {
            context.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
        }
    }

    /// Waits briefly for one more request from a recently active client, and calls `closeWithRejection` if none
    /// arrives.
    private func awaitFinalRequest(_ context: ChannelHandlerContext) {
        let wait = TimeAmount(ConnectionGuard.shutdownGracePeriod) - (NIODeadline.now() - lastActivityAt)
        guard wait > .zero else { return closeWithRejection(.shuttingDown, context) }
        context.eventLoop.assumeIsolated().scheduleTask(in: wait) { [weak self] in
            // A request that arrives during the wait is the last one, and its response closes the connection.
            guard let self, let context = self.context, !isClosing, pendingResponses == 0 else { return }
            awaitFinalRequest(context)
        }
    }

    /// Closes a connection that has no outstanding response. The client may be sending a request at this moment, so
    /// `problem` is sent as a `not_applied` response without waiting for that request, and further input is discarded.
    /// The output is closed before the input, because a TCP reset could discard that response (RFC 9112, 9.6).
    private func closeWithRejection(_ problem: Problem, _ context: ChannelHandlerContext) {
        guard !isClosing, let encoderContext else { return }
        isClosing = true
        let id = serverState.requestIDs.make()
        let bytes = serverState.wireBytes(
            of: problem.preparedResponse(requestID: id), requestID: id, omitsBody: false, shouldClose: true)
        encoderContext.writeAndFlush(NIOAny(bytes)).assumeIsolated().whenSuccess {
            context.close(mode: .output, promise: nil)
        }
        idleCheck?.cancel()
        idleCheck = context.eventLoop.assumeIsolated().scheduleTask(in: ConnectionGuard.lingerTimeout) { [weak self] in
            guard let self, let context = self.context else { return }
            close(context: context, mode: .all, promise: nil)
        }
    }

    /// Whether every request has had its response, and none was rejected.
    var hasNoPendingResponses: Bool { pendingResponses == 0 && pendingRejection == nil }

    /// Records a complete request that `FastPathHandler` has received, and that bypasses the parser. Its response must
    /// be written with `send`.
    func recordRequestArrived(at time: NIODeadline) {
        pendingResponses += 1
        lastActivityAt = time
    }

    /// Records that bytes of a request arrived, whether for the fast path or for the parser.
    func recordBytesArrived() { hasRequestBegun = true }

    /// Records that part of a fast-path request arrived.
    func recordActivity() {
        lastActivityAt = .now()
    }

    /// Reports a truncated body to the body's reader, which would otherwise mistake the closed connection for the end
    /// of the body.
    private func reportTruncatedBody(_ context: ChannelHandlerContext) {
        guard isReceiving else { return }
        isReceiving = false
        context.fireErrorCaught(RequestTruncated())
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent {
            closesAfterNextResponse = true
            if hasPromisedKeepAlive { return }
            return pendingResponses > 0 ? context.fireUserInboundEventTriggered(event) : awaitFinalRequest(context)
        }
        if let event = event as? ChannelEvent, event == .inputClosed { reportTruncatedBody(context) }
        context.fireUserInboundEventTriggered(event)
    }

    func channelInactive(context: ChannelHandlerContext) {
        reportTruncatedBody(context)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard !isClosing, pendingRejection == nil else { return }
        guard let error = error as? HTTPParserError, error != .invalidEOFState, !isReceiving else {
            // Requests that arrived completely before the client closed its side still get their responses.
            let hasOtherPendingResponses = pendingResponses > (isReceiving ? 1 : 0)
            reportTruncatedBody(context)
            if !hasOtherPendingResponses || !(error is HTTPParserError) {
                close(context: context, mode: .all, promise: nil)
            }
            return
        }
        reject(error == .headerOverflow ? .headersTooLarge : .malformedRequest)
    }

    private func reject(_ problem: Problem) {
        pendingRejection = problem
        if pendingResponses == 0 { sendRejection() }
    }

    private func sendRejection() {
        guard let problem = pendingRejection, !hasSentRejection, !isClosing else { return }
        hasSentRejection = true
        let id = serverState.requestIDs.make()
        send(problem.preparedResponse(requestID: id), requestID: id, shouldClose: true)
    }

    // MARK: - Outbound

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        lastActivityAt = .now()
        switch unwrapOutboundIn(data) {
        case .head(var head) where closesAfterNextResponse:
            head.headers.replaceOrAdd(name: "connection", value: "close")
            if isHTTP10Client { head.version = .http1_0 }
            context.write(wrapOutboundOut(.head(head)), promise: promise)
        case .body(let body):
            context.write(data, promise: chargeWrite(body.readableBytes, promise: promise, context))
        case .head:
            hasPromisedKeepAlive = true
            context.write(data, promise: promise)
        case .end:
            context.write(data, promise: promise)
            didCompleteResponse()
            if closesAfterNextResponse, hasPromisedKeepAlive {
                if pendingResponses == 0 {
                    awaitFinalRequest(context)
                } else {
                    context.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
                }
            }
            hasPromisedKeepAlive = false
        }
    }

    /// Writes a complete response, and then closes the connection if `shouldClose` is set.
    func send(_ response: PreparedResponse, requestID: String, omitsBody: Bool = false, shouldClose: Bool) {
        guard let context, let encoderContext else { return }
        let bytes: ByteBuffer = responseEncoder.encode(
            response, requestID: requestID, omitsBody: omitsBody, shouldClose: shouldClose)
        encoderContext.writeAndFlush(NIOAny(bytes), promise: chargeWrite(bytes.readableBytes, promise: nil, context))
        lastActivityAt = .now()
        didCompleteResponse()
        if shouldClose { close(context: context, mode: .all, promise: nil) }
    }

    var canWriteChunk: Bool { !isHTTP10Client && !isClosing && context?.channel.isWritable == true }

    /// Writes the next chunk of a chunked response whose head has already been written.
    func send(chunk: ByteBuffer) { encoderContext?.writeAndFlush(NIOAny(BodyPieces.chunk(chunk)), promise: nil) }

    /// Like `send`, but splits the body with `BodyPieces`. The response's `lease` accounts for the body's memory.
    /// - Parameter completion: called after the last piece, unless the connection closes first.
    func sendInPieces(
        _ response: PreparedResponse, requestID: String, shouldClose: Bool, completion: @escaping () -> Void
    ) {
        let head = serverState.wireBytes(of: response, requestID: requestID, omitsBody: true, shouldClose: shouldClose)
        encoderContext?.write(NIOAny(head), promise: nil)
        sendPiece(of: response, at: 0, isChunked: response.nextPart != nil) { [self] in
            didCompleteResponse()
            if shouldClose, let context { close(context: context, mode: .all, promise: nil) }
            completion()
        }
    }

    private func sendPiece(
        of response: PreparedResponse, at offset: Int, isChunked: Bool, completion: @escaping () -> Void
    ) {
        guard let context, let encoderContext else { return }
        let (range, loop) = (BodyPieces.range(at: offset, bodyLength: response.body.count), context.eventLoop)
        lastActivityAt = .now()
        guard offset < response.body.count else {
            guard isChunked else { return completion() }
            return loop.makeFutureWithTask { await response.nextResponsePart() }.assumeIsolated().whenSuccess {
                [self] next in
                if let next { return sendPiece(of: next, at: 0, isChunked: true, completion: completion) }
                self.encoderContext?.writeAndFlush(NIOAny(BodyPieces.chunk(ByteBuffer())), promise: nil)
                completion()
            }
        }
        let piece: ByteBuffer = isChunked ? BodyPieces.chunk(response.piece(range)) : response.piece(range)
        encoderContext.writeAndFlush(NIOAny(piece)).assumeIsolated().whenSuccess { [self] in
            loop.assumeIsolated().execute {
                self.sendPiece(of: response, at: range.upperBound, isChunked: isChunked, completion: completion)
            }
        }
    }

    /// Returns the promise to use for a write of `bytes` bytes. A large write is charged to the memory budget for
    /// responses until the socket has accepted the bytes or the connection has closed.
    private func chargeWrite(
        _ bytes: Int, promise: EventLoopPromise<Void>?, _ context: ChannelHandlerContext
    ) -> EventLoopPromise<Void>? {
        guard bytes > MemoryBudget.exemptBytes else { return promise }
        let lease = MemoryLease(serverState.responseBudget, readOnlyTokenName: readOnlyPermit?.tokenName)
        lease.forceResize(to: bytes)
        let written = promise ?? context.eventLoop.makePromise(of: Void.self)
        written.futureResult.whenComplete { _ in lease.forceResize(to: 0) }
        return written
    }

    private func didCompleteResponse() {
        pendingResponses = max(0, pendingResponses - 1)
        guard pendingResponses == 0 else { return }
        hasRequestBegun = false
        if pendingRejection != nil { sendRejection() }
    }

    /// Closes the connection, or only its output, once all written bytes have been sent or the client stops reading
    /// them. A caller may therefore write a response and close immediately.
    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if mode == .all { isClosing = true }
        guard mode != .input, let encoderContext, unsentBytes(context) > 0 else {
            return context.close(mode: mode, promise: promise)
        }
        // An empty write completes only after all earlier writes have been sent.
        let written = context.eventLoop.makePromise(of: Void.self)
        written.futureResult.assumeIsolated().whenComplete { _ in context.close(mode: mode, promise: promise) }
        encoderContext.writeAndFlush(NIOAny(ByteBuffer()), promise: written)
        scheduleIdleCheck(after: currentIdleTimeout)
    }
}

/// The connection closed or failed in the middle of a request.
private struct RequestTruncated: Error {}

extension HTTPRequestHead {
    /// Whether there is exactly one `Host` field, which only HTTP/1.0 may omit.
    fileprivate var hasValidHostField: Bool {
        var count = 0
        for (name, _) in headers where name.equalsIgnoringCase("host") { count += 1 }
        return count == 1 || (count == 0 && version.major == 1 && version.minor == 0)
    }
}

extension Problem {
    fileprivate static let malformedRequest = Problem(
        .badRequest, "malformed_request", "the request is not valid HTTP/1.1")
    fileprivate static let headersTooLarge = Problem(
        .requestHeaderFieldsTooLarge, "headers_too_large", "the request has too many headers, or they are too long")
}
