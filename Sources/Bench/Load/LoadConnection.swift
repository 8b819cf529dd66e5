import KVMeasure
import NIOCore

/// One client connection of the load generator, with at most one operation in flight. Confined to its event loop.
final class LoadConnection<Dialect: LoadDialect>: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    struct PendingOperation {
        var requestContext: LoadRequestContext
        var recordNumber: Int
        /// The time at which the operation was scheduled to be sent, in nanoseconds. Latency is measured from this
        /// time.
        var scheduledAt: UInt64
        var sentAt: UInt64
    }

    let serverIndex: Int
    private let dialect: Dialect
    private unowned let worker: LoadWorker<Dialect>
    private var context: ChannelHandlerContext?
    private var output = ByteBuffer()
    private var input = ByteBuffer()
    private(set) var pending: PendingOperation?

    init(serverIndex: Int, dialect: Dialect, worker: LoadWorker<Dialect>) {
        self.serverIndex = serverIndex
        self.dialect = dialect
        self.worker = worker
    }

    var isFree: Bool { context != nil && pending == nil }

    /// Sends an operation and reports its result to the worker. The connection must be free.
    func send(_ operation: LoadOperation, _ recordNumber: Int, scheduledAt: UInt64, checksContent: Bool) {
        pending = PendingOperation(
            requestContext: LoadRequestContext(operation: operation, checksContent: checksContent),
            recordNumber: recordNumber, scheduledAt: scheduledAt,
            sentAt: BenchClock.now())
        output.clear()
        dialect.encodeRequest(operation, recordNumber, into: &output, random: &worker.random)
        context?.writeAndFlush(wrapOutboundOut(output), promise: nil)
    }

    /// If the pending operation was sent before `time`, fails it with a timeout and closes the connection. The
    /// connection cannot be reused, because the response may still arrive.
    func timeOutIfSent(before time: UInt64) {
        guard let pending, pending.sentAt < time else { return }
        failAndClose(.failed("request timed out"))
    }

    /// Fails the current operation and closes the connection; nothing more is sent over it.
    private func failAndClose(_ outcome: LoadResponse.Outcome) {
        let channel = context
        context = nil
        completeOperation(outcome)
        channel?.close(promise: nil)
    }

    /// Closes the connection at the end of the run.
    func close() { context?.close(promise: nil) }

    // MARK: - Channel events

    func channelActive(context: ChannelHandlerContext) {
        self.context = context
        input.clear()
        worker.connectionDidOpen(self)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.context = nil
        completeOperation(.failed("connection closed"))
        worker.connectionDidClose(self)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        failAndClose(.failed("connection failed"))
        context.close(promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var received = unwrapInboundIn(data)
        if input.readableBytes == 0 {
            processInput(from: &received)
            if received.readableBytes > 0 { input = received }
        } else {
            input.writeBuffer(&received)
            processInput(from: &input)
            if input.readableBytes == 0 { input.clear() }
        }
    }

    private func processInput(from buffer: inout ByteBuffer) {
        do throws(LoadProtocolError) {
            guard buffer.readableBytes > 0 else { return }
            guard let requestContext = pending?.requestContext else {
                throw LoadProtocolError("unsolicited response")
            }
            guard let response = try dialect.parseResponse(from: &buffer, to: requestContext) else {
                guard buffer.readableBytes <= LoadLimits.maximumResponseBytes else {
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
            if pending == nil { worker.recordFailure(LoadTally.wrongContentPrefix + error.description) }
            failAndClose(.wrongContent(error.description))
        }
    }

    /// Completes the pending operation. After the successful read of a `readModifyWrite`, sends its conditional write
    /// instead.
    private func handleResponse(_ response: LoadResponse) {
        guard var operation = pending, operation.requestContext.operation == .readModifyWrite,
            !operation.requestContext.isConditional,
            response.outcome == .succeeded
        else { return completeOperation(response.outcome) }
        operation.requestContext.isConditional = true
        operation.sentAt = BenchClock.now()
        pending = operation
        output.clear()
        dialect.encodeConditionalWrite(
            operation.recordNumber, version: response.version, into: &output, random: &worker.random)
        context?.writeAndFlush(wrapOutboundOut(output), promise: nil)
    }

    private func completeOperation(_ outcome: LoadResponse.Outcome) {
        guard let completed = pending else { return }
        pending = nil
        worker.operationDidComplete(self, completed, outcome)
    }
}
