import KVMeasure
import NIOCore

/// One client connection of the load generator, with at most one operation in flight. Confined to its event loop.
final class LoadConnection<Dialect: LoadDialect>: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    struct Pending {
        var requestContext: LoadRequestContext
        var number: Int
        /// The time at which the operation was scheduled to be sent, in nanoseconds. Latency is measured from this
        /// time.
        var due: UInt64
        var sent: UInt64
    }

    let server: Int
    private let dialect: Dialect
    private unowned let worker: LoadWorker<Dialect>
    private var context: ChannelHandlerContext?
    private var output = ByteBuffer()
    private var input = ByteBuffer()
    private(set) var pending: Pending?

    init(server: Int, dialect: Dialect, worker: LoadWorker<Dialect>) {
        self.server = server
        self.dialect = dialect
        self.worker = worker
    }

    var isFree: Bool { context != nil && pending == nil }

    /// Sends an operation and reports its result to the worker. The connection must be free.
    func send(_ operation: LoadOperation, _ number: Int, due: UInt64, isChecked: Bool) {
        pending = Pending(
            requestContext: LoadRequestContext(operation: operation, isChecked: isChecked), number: number, due: due,
            sent: BenchClock.now())
        output.clear()
        dialect.write(operation, number, into: &output, random: &worker.random)
        context?.writeAndFlush(wrapOutboundOut(output), promise: nil)
    }

    /// If the pending operation was sent before `time`, fails it with a timeout and closes the connection. The
    /// connection cannot be reused, because the response may still arrive.
    func expire(before time: UInt64) {
        guard let pending, pending.sent < time else { return }
        abandon(.failed("request timed out"))
    }

    /// Fails the current operation and closes the connection; nothing more is sent over it.
    private func abandon(_ outcome: LoadResponse.Outcome) {
        let channel = context
        context = nil
        end(outcome)
        channel?.close(promise: nil)
    }

    /// Closes the connection at the end of the run.
    func close() { context?.close(promise: nil) }

    // MARK: - Channel events

    func channelActive(context: ChannelHandlerContext) {
        self.context = context
        input.clear()
        worker.opened(self)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.context = nil
        end(.failed("connection closed"))
        worker.closed(self)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        abandon(.failed("connection failed"))
        context.close(promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var received = unwrapInboundIn(data)
        if input.readableBytes == 0 {
            take(from: &received)
            if received.readableBytes > 0 { input = received }
        } else {
            input.writeBuffer(&received)
            take(from: &input)
            if input.readableBytes == 0 { input.clear() }
        }
    }

    private func take(from buffer: inout ByteBuffer) {
        do throws(LoadProtocolError) {
            guard buffer.readableBytes > 0 else { return }
            guard let requestContext = pending?.requestContext else {
                throw LoadProtocolError("unsolicited response")
            }
            guard let response = try dialect.parseResponse(from: &buffer, to: requestContext) else {
                guard buffer.readableBytes <= LoadLimits.longestResponse else {
                    throw LoadProtocolError("response too long")
                }
                return
            }
            // The buffer must be empty before the next request, because leftover bytes would be mistaken for that
            // request's response.
            guard buffer.readableBytes == 0 else { throw LoadProtocolError("multiple responses to one request") }
            handleResponse(response)
        } catch {
            buffer.clear()
            if pending == nil { worker.failed(LoadTally.wrong + error.description) }
            abandon(.wrong(error.description))
        }
    }

    private func handleResponse(_ response: LoadResponse) {
        guard var waiting = pending, waiting.requestContext.operation == .modify, !waiting.requestContext.isConditional,
            response.outcome == .done
        else { return end(response.outcome) }
        waiting.requestContext.isConditional = true
        waiting.sent = BenchClock.now()
        pending = waiting
        output.clear()
        dialect.writeConditionally(waiting.number, version: response.version, into: &output, random: &worker.random)
        context?.writeAndFlush(wrapOutboundOut(output), promise: nil)
    }

    private func end(_ outcome: LoadResponse.Outcome) {
        guard let ended = pending else { return }
        pending = nil
        worker.ended(self, ended, outcome)
    }
}
