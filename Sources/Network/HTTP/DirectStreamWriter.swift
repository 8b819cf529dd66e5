package import NIOCore

/// Writes events directly to the connection of an open event stream. This avoids waking the stream's task, and bypasses
/// the channel handlers that would only forward the bytes.
package struct DirectStreamWriter: Sendable {
    private let connection: NIOLoopBound<ConnectionGuard>

    /// Returns `nil` if the connection has closed, or if the caller is not on the connection's event loop.
    init?(_ channel: any Channel) {
        guard channel.eventLoop.inEventLoop,
            let handler = try? channel.pipeline.syncOperations.handler(type: ConnectionGuard.self)
        else { return nil }
        connection = NIOLoopBound(handler, eventLoop: channel.eventLoop)
    }

    /// The connection's event loop. Use the writer only on that loop.
    package var loop: any EventLoop { connection.eventLoop }

    /// Whether `write` may be called. It is `false` while the client lags. The stream's task must then do the writing,
    /// because it can wait for the client.
    package var isReady: Bool { connection.value.canWriteChunk }

    /// Writes `text` as one chunk of the response.
    /// - Parameter text: must not be empty, or longer than `MemoryBudget.exemptBytes`.
    package func write(_ text: ByteBuffer) { connection.value.send(chunk: text) }
}
