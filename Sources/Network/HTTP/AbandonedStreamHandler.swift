internal import NIOCore
internal import NIOHTTP1

/// Ends an event stream as soon as its client disconnects. Otherwise the stream would count against the stream limit
/// for seconds, until sending its next heartbeat fails, and short watches such as those of lock waiters would exhaust
/// that limit. Does the same for a waiting read.
final class AbandonedStreamHandler: ChannelDuplexHandler {
    typealias InboundIn = NIOAny
    typealias OutboundIn = HTTPServerResponsePart

    /// The task that serves the connection.
    var connectionTask: Task<Void, Never>?
    private var isStreaming = false
    private var isInputClosed: Bool = false

    /// Treats the current request like a stream until its response begins.
    func beginWaiting(on channel: any Channel) {
        isStreaming = true
        if isInputClosed { channel.close(promise: nil) }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        switch unwrapOutboundIn(data) {
        case .head(let head):
            isStreaming = head.headers.first(name: "content-type")?.hasPrefix("text/event-stream") == true
        case .body: break
        case .end: isStreaming = false
        }
        context.write(data, promise: promise)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        context.fireUserInboundEventTriggered(event)
        guard event as? ChannelEvent == .inputClosed else { return }
        isInputClosed = true
        if isStreaming { context.close(promise: nil) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        context.fireChannelInactive()
        if isStreaming { connectionTask?.cancel() }
    }
}
