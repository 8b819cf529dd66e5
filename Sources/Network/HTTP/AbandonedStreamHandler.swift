internal import NIOCore
internal import NIOHTTP1

/// Ends an event stream as soon as its client disconnects. Otherwise the stream would count against the stream limit
/// for seconds, until sending its next heartbeat fails, and short watches such as those of lock waiters would exhaust
/// that limit.
final class AbandonedStreamHandler: ChannelDuplexHandler {
    typealias InboundIn = NIOAny
    typealias OutboundIn = HTTPServerResponsePart

    /// The task that serves the connection.
    var connectionTask: Task<Void, Never>?
    private var isStreaming = false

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
        if isStreaming, event as? ChannelEvent == .inputClosed { context.close(promise: nil) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        context.fireChannelInactive()
        if isStreaming { connectionTask?.cancel() }
    }
}
