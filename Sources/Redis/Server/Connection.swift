import KVRedisCommands
import KVRedisExecutor
import NIOCore

/// The channel handler for one client's connection. It parses commands, passes them to a `Pipeline`, writes the
/// replies, and enforces the limits on input and output.
final class Connection: ChannelDuplexHandler, Subscriber {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// If the client closes its sending side at least this many milliseconds after its last input, it is assumed to
    /// have stopped waiting for replies. A client that still wants its replies closes that side right after its
    /// commands.
    private static let halfCloseDelay: UInt64 = 500

    private(set) var address = ""
    private(set) var localAddress: String = ""
    private(set) var session: Session?
    /// The size of the connection's buffers, as last reported to the listener.
    private(set) var bufferBytes = 0
    private let listener: Listener
    private var pipeline: Pipeline?
    private var context: ChannelHandlerContext?
    private var parser = RequestParser()
    /// The output that has not been passed to the channel.
    private var outputBacklog = OutputQueue()
    /// The size of `outputBacklog` plus the bytes that the channel has not yet written to the socket.
    private var unsentBytes = 0
    private var lastOutputProgressAt: UInt64 = 0
    /// Whether the parser needs more input.
    private var needsInput = true
    /// Whether the channel has requested a read that was postponed because too much input was unparsed.
    private var hasDeferredRead = false
    private var hasInputEnded = false
    /// Whether the connection accepts no more commands, and closes once the remaining replies are sent.
    private var isClosing = false
    private(set) var lastInputAt: UInt64 = 0
    /// Detects the end of the commands that the client is currently pipelining. It is non-`nil` only after a request
    /// has failed or during a shutdown. A failure rejects the rest of these commands, and a shutdown lets them finish.
    private var pipelineEndDetector: PipelineEndDetector?
    /// A (P)SUBSCRIBE that is delayed because too many earlier subscription changes have not reached the leader yet. No
    /// further command is parsed until this one has been handled.
    private var delayedSubscribe: (arguments: [Bytes], bytes: Int, deadline: UInt64)?

    init(_ listener: Listener) { self.listener = listener }

    var isBlocked: Bool { pipeline?.isBlocked == true }

    /// The buffer sizes for CLIENT LIST, in bytes: the unparsed input, the input buffer's unused capacity, the queued
    /// commands and the unsent output. `outputPieces` is the unsent output in units of `OutputQueue.maximumPieceBytes`,
    /// rounded up.
    var buffers: (input: Int, spareInput: Int, commands: Int, output: Int, outputPieces: Int) {
        let (pipelineBytes, replyBytes): (Int, Int) = (pipeline?.bufferBytes ?? 0, pipeline?.outputBytes ?? 0)
        let pieces: Int = (unsentBytes + replyBytes + OutputQueue.maximumPieceBytes - 1) / OutputQueue.maximumPieceBytes
        return (parser.unparsedBytes, parser.spareBytes, pipelineBytes - replyBytes, unsentBytes + replyBytes, pieces)
    }

    func unblock(with error: CommandError?) -> Bool { pipeline?.unblock(with: error) ?? false }

    // MARK: Events

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        let describe: (SocketAddress) -> String = { "\($0.ipAddress ?? ""):\($0.port ?? 0)" }
        address = context.remoteAddress.map(describe) ?? ""
        localAddress = context.localAddress.map(describe) ?? listener.settings.address
        guard let id = listener.admit(self) else { return }
        let session = Session(id: id, listener: listener, connection: self)
        self.session = session
        pipeline = Pipeline(listener: listener, session: session) { [unowned self] in advance() }
    }

    func channelActive(context: ChannelHandlerContext) {
        guard session == nil else { return }
        let error = ByteBuffer(string: "-ERR max number of clients reached\r\n")
        context.writeAndFlush(wrapOutboundOut(error), promise: nil)
        context.close(promise: nil)
    }

    func handlerRemoved(context: ChannelHandlerContext) { releaseResources() }
    func channelInactive(context: ChannelHandlerContext) { releaseResources() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard session != nil, !isClosing else { return }
        let input = unwrapInboundIn(data)
        input.withUnsafeReadableBytes { parser.append($0) }
        pipelineEndDetector?.recordInput(bytes: input.readableBytes)
        listener.statistics.inputBytes += input.readableBytes
        (needsInput, lastInputAt) = (false, listener.now)
    }

    func channelReadComplete(context: ChannelHandlerContext) { advance() }

    func read(context: ChannelHandlerContext) {
        if mayRead { context.read() } else { hasDeferredRead = true }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case ChannelEvent.inputClosed = event else { return }
        hasInputEnded = true
        if listener.now >= lastInputAt + Self.halfCloseDelay, needsInput, pipeline?.isOnlyReading == true {
            return close()
        }
        advance()
    }

    /// Closes the connection without logging the error. Connection resets and failed handshakes are left to the client
    /// to report.
    func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }

    func receive(_ message: Bytes, channel: Bytes, pattern: Bytes?) {
        guard let session, let pipeline else { return }
        let head: [Reply] = pattern.map { [.text("pmessage"), .bulk($0)] } ?? [.text("message")]
        pipeline.addPublishedMessage(
            Reply.push(head + [.bulk(channel), .bulk(message)]).encoded(as: session.protocolVersion))
        guard unsentBytes + pipeline.bufferBytes <= ListenerLimits.maximumOutputBytes + message.count else {
            return listener.drop(self, "the subscriber reads too slowly")
        }
        advance()
    }

    func disconnectAfterLostEvents() { listener.drop(self, "the subscriber may have missed keyspace events") }

    /// Enforces the timeouts and token revocation, and resumes a delayed (P)SUBSCRIBE. Called periodically.
    func performPeriodicChecks(now: UInt64) {
        guard let session else { return }
        if unsentBytes > 0, now >= lastOutputProgressAt + ListenerLimits.stalledOutputTimeout {
            listener.drop(self, "the client does not read its replies")
        } else if session.isRevoked {
            listener.drop(self, "its token was revoked")
        } else if !session.hasAuthenticated, now >= session.createdAt + ListenerLimits.authenticationTimeout {
            close()
        } else if let delayed = delayedSubscribe,
            now >= delayed.deadline || !session.mustDelaySubscription(delayed.arguments)
        {
            delayedSubscribe = nil
            pipeline?.add(session.handle(delayed.arguments))
            advance()
        }
    }

    /// Closes the connection once the client's current pipeline has received its replies.
    func beginShutdown() { awaitPipelineEnd() }

    func close() {
        let context = context
        releaseResources()
        context?.close(promise: nil)
    }

    private func releaseResources() {
        pipeline.take()?.abandon()
        if let session = session.take() {
            session.end()
            listener.remove(session.id)
        }
        (context, parser, outputBacklog, delayedSubscribe) = (nil, RequestParser(), OutputQueue(), nil)
        listener.recordBuffers(grewBy: -exchange(&bufferBytes, with: 0))
    }

    // MARK: Progress

    /// Parses and runs as many commands as the limits allow, and sends their replies.
    func advance() {
        guard let pipeline, let session else { return }
        // The client has closed its side, so an element that a blocked command such as BLPOP popped would be lost.
        if hasInputEnded, pipeline.isBlocked { return close() }
        if pipeline.takeNewRejection() { awaitPipelineEnd() }
        var hadOutputSpace: Bool
        repeat {
            hadOutputSpace = hasOutputSpace
            parse(into: pipeline, session)
            pipeline.advance(
                maySubmit: hadOutputSpace, hasClientPipelineEnded: isBetweenCommands && pipelineEndDetector == nil)
            let isHoldingReplies =
                !isClosing && !hasInputEnded
                && pipelineEndDetector?.shouldHoldReplies(replyBytes: pipeline.outputBytes) == true
            write(isHoldingReplies ? OutputQueue() : pipeline.takeOutput())
        } while context != nil && (mayParse(pipeline) || !hadOutputSpace && hasOutputSpace)
        guard let context else { return }
        let isDone = pipeline.isEmpty && (isClosing || hasInputEnded && needsInput)
        if isDone && unsentBytes == 0 || hasInputEnded && pipeline.isBlocked { return close() }
        if hasDeferredRead, mayRead {
            hasDeferredRead = false
            context.read()
        }
        let input: Int = parser.bufferedBytes + (delayedSubscribe?.bytes ?? 0)
        let total = input + session.bufferBytes + pipeline.bufferBytes + unsentBytes
        let growth = total - exchange(&bufferBytes, with: total)
        if growth != 0 { listener.recordBuffers(grewBy: growth) }
    }

    private func awaitPipelineEnd() {
        guard pipelineEndDetector == nil else { return }
        pipelineEndDetector = PipelineEndDetector()
        scheduleTick()
    }

    private func scheduleTick() {
        context?.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(PipelineEndDetector.tickMilliseconds)) {
            [self] in
            let status = pipelineEndDetector?.tick(isBetweenCommands: isBetweenCommands)
            if status == .pending {
                scheduleTick()
            } else {
                // Closing is the only way to keep the rest of an endless pipeline from running.
                isClosing = isClosing || listener.isStopping || status == .timedOut
                pipelineEndDetector = nil
            }
            advance()
        }
    }

    private var isBetweenCommands: Bool { parser.isBetweenCommands && delayedSubscribe == nil }
    private var mayRead: Bool { needsInput || parser.unparsedBytes < ListenerLimits.readAheadBytes }
    private var hasOutputSpace: Bool { unsentBytes < ListenerLimits.maximumOutputBytes }

    private func mayParse(_ pipeline: Pipeline) -> Bool {
        !needsInput && !isClosing && hasOutputSpace && pipeline.hasSpace && delayedSubscribe == nil
    }

    private func parse(into pipeline: Pipeline, _ session: Session) {
        var count = 0
        while mayParse(pipeline) {
            do {
                parser.isAuthenticated = session.isAuthenticated
                guard let arguments = try parser.next() else {
                    needsInput = true
                    break
                }
                count += 1
                if session.mustDelaySubscription(arguments) {
                    let bytes: Int = arguments.reduce(0) { $0 + $1.count + 32 }
                    delayedSubscribe = (arguments, bytes, listener.now + ListenerLimits.subscriptionTimeout)
                    break
                }
                pipeline.add(session.handle(arguments))
                isClosing = session.hasQuit
            } catch {
                listener.metrics.protocolErrors.increment()
                pipeline.add(
                    .reply(Reply.failure("ERR Protocol error: \(error.reason)").encoded(as: session.protocolVersion)))
                isClosing = true
            }
        }
        guard count > 0 else { return }
        listener.metrics.commands.increment(count)
        listener.statistics.commands += count
    }

    private func write(_ output: OutputQueue) {
        guard context != nil else { return }
        if unsentBytes == 0, output.byteCount > 0 { lastOutputProgressAt = listener.now }
        unsentBytes += output.byteCount
        listener.statistics.outputBytes += output.byteCount
        outputBacklog.append(output)
        // Pass the next piece to the channel only when the socket has taken the previous piece.
        while let context, unsentBytes == outputBacklog.byteCount, let piece = outputBacklog.takePiece() {
            var isInsideWriteCall = true
            let buffer = piece.withUnsafeBytes { ByteBuffer(bytes: $0) }
            context.writeAndFlush(wrapOutboundOut(buffer)).assumeIsolated().whenSuccess {
                [self, length = piece.count] in
                unsentBytes -= length
                guard !isInsideWriteCall else { return }
                lastOutputProgressAt = listener.now
                advance()
            }
            isInsideWriteCall = false
        }
    }
}
