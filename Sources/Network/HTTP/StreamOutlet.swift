package import NIOCore

/// Writes to a connection's open event stream without involving the stream's task, and bypasses the handlers that only
/// forward a body.
package struct StreamOutlet: Sendable {
    private let connection: NIOLoopBound<ConnectionGuard>

    /// Returns `nil` if the connection has closed, or if the caller is not on the connection's event loop.
    init?(_ channel: any Channel) {
        guard channel.eventLoop.inEventLoop,
            let handler = try? channel.pipeline.syncOperations.handler(type: ConnectionGuard.self)
        else { return nil }
        connection = NIOLoopBound(handler, eventLoop: channel.eventLoop)
    }

    /// The connection's event loop. Use the outlet only on this loop.
    package var loop: any EventLoop { connection.eventLoop }

    /// Whether `write` may be called. It is `false` while the client lags, so that the stream's task waits for the
    /// client.
    package var isReady: Bool { connection.value.canWriteChunk }

    /// - Parameter text: not empty, and at most `MemoryBudget.exemptBytes`.
    package func write(_ text: ByteBuffer) { connection.value.send(chunk: text) }
}
