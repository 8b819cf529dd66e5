package import AsyncHTTPClient
internal import KVSystem
package import NIOCore
internal import NIOHTTP1
internal import Synchronization

extension HTTPClient {
    /// Sends a request once and collects the response, up to `Transport.maximumResponseLength`.
    ///
    /// The HTTP client's errors do not show whether the request was sent: a connection reset or an unreachable host can
    /// occur before or after sending. This method therefore uses the delegate API, the only API that reports when a
    /// request is sent.
    ///
    /// The client must run on a single event loop. If a request and its connection are on different loops, the response
    /// can arrive before the request body is complete, and AsyncHTTPClient 1.37 traps if the connection then closes.
    /// - Parameters:
    ///   - connectDeadline: the time at which the request fails with `connectTimeout` if it has no connection yet. The
    ///     connection attempt continues.
    ///   - abandoned: takes over the request after a timeout or a cancellation. With `nil`, the connection is closed.
    package func sendOnce(
        _ request: HTTPClient.Request, startingBy connectDeadline: NIODeadline? = nil, until deadline: NIODeadline,
        abandoningTo abandoned: AbandonedRequests? = nil, onLines: (@Sendable (inout ServerResponse) -> Void)? = nil
    ) async throws(TransportFailure) -> ServerResponse {
        assert(Array(eventLoopGroup.makeIterator()).count == 1, "sendOnce needs a client with one event loop")
        let tracker = TrackedRequest(onLines: onLines)
        let task = execute(request: request, delegate: tracker, deadline: abandoned == nil ? deadline : nil)
        let outcome: EventLoopPromise<ServerResponse> = task.eventLoop.makePromise()
        task.futureResult.cascade(to: outcome)
        let giveUp: @Sendable (HTTPClientError) -> Void = { reason in
            let isAdopted: Bool = tracker.isSent.load(ordering: .acquiring) && abandoned?.adopt(task) == true
            if isAdopted { outcome.fail(reason) } else { task.fail(reason: reason) }
        }
        let timer: Scheduled<Void>? = abandoned.map { _ in
            task.eventLoop.scheduleTask(deadline: deadline) { giveUp(.deadlineExceeded) }
        }
        defer { timer?.cancel() }
        // The request's head is written on the same loop, so it cannot be sent between the `isSent` check and `fail`.
        let connectTimer: Scheduled<Void>? = connectDeadline.map { time in
            task.eventLoop.scheduleTask(deadline: time) {
                if !tracker.isSent.load(ordering: .acquiring) { task.fail(reason: HTTPClientError.connectTimeout) }
            }
        }
        defer { connectTimer?.cancel() }
        do {
            return try await withTaskCancellationHandler {
                try await outcome.futureResult.get()
            } onCancel: {
                giveUp(.cancelled)
            }
        } catch {
            var failure = TransportFailure(error)
            // A timeout or a cancellation can be reported before the delegate learns that the request was sent, so
            // `isSent` is reliable only for other errors.
            if !failure.isTimedOut, !failure.isCancelled {
                failure.isUnsent = !tracker.isSent.load(ordering: .acquiring)
            }
            throw failure
        }
    }

    /// Like `sendOnce`, but streams the response. `body` must not be empty, because the request is reported as unsent
    /// if the HTTP client never read it.
    package func stream(
        _ request: HTTPClientRequest, body: ByteBuffer, until deadline: NIODeadline
    ) async throws(TransportFailure) -> HTTPClientResponse {
        let pending = PendingBody(body)
        var request = request
        request.body = .stream(
            AsyncStream<ByteBuffer>(unfolding: { pending.take() }), length: .known(Int64(body.readableBytes)))
        do {
            return try await execute(request, deadline: deadline)
        } catch {
            var failure = TransportFailure(error)
            failure.isUnsent = pending.take() != nil
            throw failure
        }
    }
}

/// A request body that can be taken only once: by the HTTP client to send it, or after a failure to prove that it was
/// never sent.
private final class PendingBody: Sendable {
    private let body: Mutex<ByteBuffer?>

    init(_ body: ByteBuffer) { self.body = Mutex(body) }

    func take() -> ByteBuffer? { body.locked { $0.take() } }
}

/// A delegate that collects the response, and records whether the request was sent.
private final class TrackedRequest: HTTPClientResponseDelegate, Sendable {
    typealias Response = ServerResponse

    let isSent = Atomic(false)
    private let response = Mutex(ServerResponse(status: 0, body: [], headers: [:]))
    /// Called whenever a line of the body is complete. It may remove the bytes that it has read from the body.
    private let onLines: (@Sendable (inout ServerResponse) -> Void)?

    init(onLines: (@Sendable (inout ServerResponse) -> Void)?) { self.onLines = onLines }

    func didSendRequestHead(task: HTTPClient.Task<ServerResponse>, _ head: HTTPRequestHead) {
        isSent.store(true, ordering: .releasing)
    }

    func didReceiveHead(task: HTTPClient.Task<ServerResponse>, _ head: HTTPResponseHead) -> EventLoopFuture<Void> {
        response.locked { $0 = ServerResponse(status: Int(head.status.code), body: [], headers: head.headers) }
        return task.eventLoop.makeSucceededVoidFuture()
    }

    func didReceiveBodyPart(task: HTTPClient.Task<ServerResponse>, _ buffer: ByteBuffer) -> EventLoopFuture<Void> {
        let length = response.locked { response in
            response.body.append(contentsOf: buffer.readableBytesView)
            if let onLines, buffer.readableBytesView.contains(UInt8(ascii: "\n")) { onLines(&response) }
            return response.body.count
        }
        guard length > Transport.maximumResponseLength else { return task.eventLoop.makeSucceededVoidFuture() }
        return task.eventLoop.makeFailedFuture(NIOTooManyBytesError(maxBytes: Transport.maximumResponseLength))
    }

    func didFinishRequest(task: HTTPClient.Task<ServerResponse>) throws -> ServerResponse { response.locked { $0 } }
}
