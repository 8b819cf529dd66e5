#if Redis
import KVRedisCommands
import NIOCore

/// Sends requests without waiting for earlier replies, and matches replies to requests in order.
final class RedisPipeline: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    struct Request: Sendable {
        let commands: ByteBuffer
        let commandCount: Int
        /// The memory limit for each reply, in bytes.
        let budget: Int
        let promise: EventLoopPromise<[Reply]>
    }

    struct ConnectionError: Error, CustomStringConvertible {
        let description: String
    }

    /// How long to wait for data from the server. This exceeds the largest `timeout_ms` that a cluster's Redis listener
    /// can have.
    private static let readTimeoutSeconds: Int64 = 70

    private var context: ChannelHandlerContext?
    private var pendingRequests = CircularBuffer<Request>()
    private var replies: [Reply] = []
    private var input = ByteBuffer()
    private var parser = RedisReplyParser()
    private var failure: (any Error)?
    private var timer: Scheduled<Void>?
    private var isFlushScheduled = false

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func send(_ request: Request) {
        guard failure == nil, let context else {
            return request.promise.fail(failure ?? ConnectionError(description: "the connection is closed"))
        }
        pendingRequests.append(request)
        if pendingRequests.count == 1 { restartTimer() }
        context.write(Self.wrapOutboundOut(request.commands), promise: nil)
        guard !isFlushScheduled else { return }
        // Defer the flush, so that the requests that are already queued on the event loop share one system call.
        isFlushScheduled = true
        context.eventLoop.assumeIsolated().execute {
            self.isFlushScheduled = false
            self.context?.flush()
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        input.writeImmutableBuffer(Self.unwrapInboundIn(data))
        do {
            while let request = pendingRequests.first, let reply = try parser.next(from: &input, budget: request.budget)
            {
                replies.append(reply)
                guard replies.count == request.commandCount else { continue }
                pendingRequests.removeFirst().promise.succeed(replies)
                replies = []
            }
        } catch {
            return fail(ConnectionError(description: "the response is not in the Redis protocol"))
        }
        if pendingRequests.isEmpty, input.readableBytes > 0 {
            // Data without a request is probably Redis's reason for rejecting the connection, for example in protected
            // mode.
            return fail(
                ConnectionError(description: "the server sent: \(Bytes(input.readableBytesView.prefix(128)).text)"))
        }
        input.discardReadBytes()
        restartTimer()
    }

    func channelInactive(context: ChannelHandlerContext) {
        fail(ConnectionError(description: "the server closed the connection"))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { fail(error) }

    private func restartTimer() {
        timer?.cancel()
        guard !pendingRequests.isEmpty else { return }
        timer = context?.eventLoop.assumeIsolated().scheduleTask(in: .seconds(Self.readTimeoutSeconds)) {
            self.fail(ConnectionError(description: "there was no response within \(Self.readTimeoutSeconds) s"))
        }
    }

    private func fail(_ error: any Error) {
        guard failure == nil else { return }
        failure = error
        timer?.cancel()
        while let request = pendingRequests.popFirst() { request.promise.fail(error) }
        context?.close(promise: nil)
    }
}
#endif
