internal import Glibc
internal import HTTPTypes
internal import HummingbirdCore
internal import KVSecurity
internal import Logging
internal import NIOCore

/// Extends Hummingbird's HTTP/1 connection: adds a `FastPathHandler` before the parser and a `ConnectionGuard` after
/// the parser, and runs requests on the connection's own event loop.
struct ConnectionChannel: ServerChildChannel {
    /// A connection whose serving task has already started.
    struct Value: ServerChildChannelValue {
        let channel: any Channel
        let task: Task<Void, Never>
    }

    let base: HTTP1Channel
    let serverState: SharedServerState
    let fastRoutes: [FastRoute]

    /// The maximum number of unsent bytes that the OS buffers for a connection. Bytes in flight to the client do not
    /// count. The value is low enough that the server can see a slow client's progress, and so distinguish that client
    /// from a dead one.
    private static let unsentLowWatermark = 128 << 10

    /// Sets up the pipeline and starts the task that serves the connection. The task must start here, not in `handle`:
    /// a stopping server drops connections that it has accepted but not yet handled, and dropping a connection that no
    /// task serves would crash the process.
    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<Value> {
        channel.closeOnExec()
        serverState.shutdownState.socketOpened()
        channel.closeFuture.whenComplete { [serverState] _ in serverState.shutdownState.socketClosed() }
        if let certificates = serverState.security.certificates {
            certificates.track(channel, isPeer: false)
            do {
                let pipeline = channel.pipeline.syncOperations
                try pipeline.addHandlers([EncryptionGuard(serverState), certificates.httpHandler()])
            } catch {
                return channel.eventLoop.makeFailedFuture(error)
            }
        }
        return base.setup(channel: channel, logger: logger).map { value in
            let streamHandler = AbandonedStreamHandler()
            do {
                try addHandlers(to: channel, streamHandler)
            } catch {
                logger.debug("connection closed during setup", metadata: ["error": "\(error)"])
                channel.close(promise: nil)
            }
            let task = Task(executorPreference: LoopExecutor(channel.eventLoop)) {
                await base.handle(value: value, logger: logger)
            }
            streamHandler.connectionTask = task
            return Value(channel: channel, task: task)
        }
    }

    func handle(value: Value, logger: Logger) async {
        await withTaskCancellationHandler {
            await value.task.value
        } onCancel: {
            value.task.cancel()
        }
    }

    private func addHandlers(to channel: any Channel, _ streamHandler: AbandonedStreamHandler) throws {
        try channel.syncOptions?.setOption(
            .tcpOption(NIOBSDSocket.Option(rawValue: CInt(TCP_NOTSENT_LOWAT))), value: Self.unsentLowWatermark)
        let pipeline = channel.pipeline.syncOperations
        let codec = try HTTPCodec(of: channel)
        let connection = ConnectionGuard(serverState, encoderContext: codec.encoder)
        try pipeline.addHandler(connection, position: .after(codec.parser.handler))
        try pipeline.addHandler(streamHandler, position: .after(connection))
        if fastRoutes.isEmpty {
            try pipeline.addHandler(InboundBytesNotifier(connection), position: .before(codec.parser.handler))
        } else {
            try pipeline.addHandler(
                FastPathHandler(fastRoutes, connection: connection, serverState: serverState),
                position: .before(codec.parser.handler))
        }
    }
}
