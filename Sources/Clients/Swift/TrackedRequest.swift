package import AsyncHTTPClient
internal import KVSystem
package import NIOCore
internal import NIOHTTP1
internal import Synchronization

extension HTTPClient {
    /// Sends a request once and collects the response, up to `Transport.maximumAnswerLength`.
    ///
    /// The error alone does not show whether a request was sent: a reset or an unreachable host can occur before or
    /// after. Only the delegate API of the HTTP client reports that.
    ///
    /// The client must run on a single event loop. If a request and its connection are on different ones, the response
    /// can overtake the end of the body, and AsyncHTTPClient 1.37 traps if the connection then closes.
    /// - Parameter lastStart: when the request is withdrawn if it has no connection yet. Connecting continues.
    package func sendOnce(
        _ request: HTTPClient.Request, startingBy lastStart: NIODeadline? = nil, until deadline: NIODeadline,
        onLines: (@Sendable (inout ServerAnswer) -> Void)? = nil
    ) async throws(Silence) -> ServerAnswer {
        assert(Array(eventLoopGroup.makeIterator()).count == 1, "sendOnce needs a client with one event loop")
        let tracker = TrackedRequest(onLines: onLines)
        let task = execute(request: request, delegate: tracker, deadline: deadline)
        // The request's head is written on the same loop, so it cannot be sent between the check and the withdrawal.
        let withdrawal: Scheduled<Void>? = lastStart.map { time in
            task.eventLoop.scheduleTask(deadline: time) {
                if !tracker.isSent.load(ordering: .acquiring) { task.fail(reason: HTTPClientError.connectTimeout) }
            }
        }
        defer { withdrawal?.cancel() }
        do {
            return try await withTaskCancellationHandler {
                try await task.futureResult.get()
            } onCancel: {
                task.cancel()
            }
        } catch {
            var silence = Silence(error)
            // A deadline or a cancellation can overtake the report that the request was sent. Other errors cannot.
            if !silence.isLate, !silence.isCancelled { silence.isUnsent = !tracker.isSent.load(ordering: .acquiring) }
            throw silence
        }
    }

    /// Like `sendOnce`, but streams the response. The request counts as unsent if its body, which must not be empty,
    /// was withheld.
    package func stream(
        _ request: HTTPClientRequest, body: ByteBuffer, until deadline: NIODeadline
    ) async throws(Silence) -> HTTPClientResponse {
        let pending = PendingBody(body)
        var request = request
        request.body = .stream(
            AsyncStream<ByteBuffer>(unfolding: { pending.take() }), length: .known(Int64(body.readableBytes)))
        do {
            return try await execute(request, deadline: deadline)
        } catch {
            var silence = Silence(error)
            silence.isUnsent = pending.take() != nil
            throw silence
        }
    }
}

/// A body that is either sent or withdrawn, whichever comes first.
private final class PendingBody: Sendable {
    private let body: Mutex<ByteBuffer?>

    init(_ body: ByteBuffer) { self.body = Mutex(body) }

    func take() -> ByteBuffer? { body.locked { $0.take() } }
}

private final class TrackedRequest: HTTPClientResponseDelegate, Sendable {
    typealias Response = ServerAnswer

    let isSent = Atomic(false)
    private let answer = Mutex(ServerAnswer(status: 0, body: [], headers: [:]))
    private let onLines: (@Sendable (inout ServerAnswer) -> Void)?

    init(onLines: (@Sendable (inout ServerAnswer) -> Void)?) { self.onLines = onLines }

    func didSendRequestHead(task: HTTPClient.Task<ServerAnswer>, _ head: HTTPRequestHead) {
        isSent.store(true, ordering: .releasing)
    }

    func didReceiveHead(task: HTTPClient.Task<ServerAnswer>, _ head: HTTPResponseHead) -> EventLoopFuture<Void> {
        answer.locked { $0 = ServerAnswer(status: Int(head.status.code), body: [], headers: head.headers) }
        return task.eventLoop.makeSucceededVoidFuture()
    }

    func didReceiveBodyPart(task: HTTPClient.Task<ServerAnswer>, _ buffer: ByteBuffer) -> EventLoopFuture<Void> {
        let length = answer.locked { answer in
            answer.body.append(contentsOf: buffer.readableBytesView)
            if let onLines, buffer.readableBytesView.contains(UInt8(ascii: "\n")) { onLines(&answer) }
            return answer.body.count
        }
        guard length > Transport.maximumAnswerLength else { return task.eventLoop.makeSucceededVoidFuture() }
        return task.eventLoop.makeFailedFuture(NIOTooManyBytesError(maxBytes: Transport.maximumAnswerLength))
    }

    func didFinishRequest(task: HTTPClient.Task<ServerAnswer>) throws -> ServerAnswer { answer.locked { $0 } }
}
