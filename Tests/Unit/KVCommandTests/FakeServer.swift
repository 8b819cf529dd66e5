import KVClient
import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

@testable import kv

/// A loopback server with one response for health probes and one for all other requests.
final class FakeServer: Sendable {
    enum Reply: Sendable {
        case json(String, status: Int = 200)
        case event
        case hang
        case disconnect

        static let controller = json(#"{"cluster":"demo"}"#)

        static func node(controller: String? = nil) -> Reply {
            let fields = controller.map { #","controller":"\#($0)","cluster_id":"a1""# } ?? ""
            return json(#"{"cluster":"demo","node":"w1"\#(fields)}"#)
        }

        static func problem(_ status: Int, _ code: String, outcome: String = "") -> Reply {
            let fields = #""type":"urn:kv:problem:\#(code)","status":\#(status),"title":"T""#
            return json(#"{\#(fields),"code":"\#(code)","outcome":"\#(outcome)"}"#, status: status)
        }
    }

    private final class Log: Sendable { let lines = Mutex<[String]>([]) }

    private let log: Log
    private let channel: any Channel
    let url: String

    /// All requests other than probes.
    var requests: [String] { log.lines.withLock { $0 } }

    init(health: Reply = .node(), _ reply: Reply = .json("1")) async throws {
        let log = Log()
        self.log = log
        let channel = try await ServerBootstrap(group: .singletonMultiThreadedEventLoopGroup)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.configureHTTPServerPipeline()
                    try channel.pipeline.syncOperations.addHandler(
                        Handler { head in
                            if head.uri.hasSuffix("/health") { return health }
                            let words = [head.method.rawValue, head.uri] + head.headers["last-event-id"]
                            log.lines.withLock { $0.append(words.joined(separator: " ")) }
                            return reply
                        })
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        self.channel = channel
        url = "http://127.0.0.1:\(channel.localAddress?.port ?? 0)"
    }

    deinit { channel.close(promise: nil) }

    func endpoint(path: String = "", access: Access = Access()) -> Endpoint {
        Endpoint(url: url + path, timeout: .seconds(10), transport: .success(Transport(access)))
    }

    private final class Handler: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart
        typealias OutboundOut = HTTPServerResponsePart
        private let reply: (HTTPRequestHead) -> Reply

        init(_ reply: @escaping (HTTPRequestHead) -> Reply) { self.reply = reply }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            guard case .head(let head) = unwrapInboundIn(data) else { return }
            switch reply(head) {
            case .json(let body, let status):
                respond(status, status < 400 ? "application/json" : "application/problem+json", body, context)
            case .event: respond(200, "text/event-stream", "id: 7\nevent: reset\ndata: {}\n\n", context)
            case .hang: break
            case .disconnect: context.close(promise: nil)
            }
        }

        private func respond(_ status: Int, _ type: String, _ body: String, _ context: ChannelHandlerContext) {
            let head = HTTPResponseHead(
                version: .http1_1, status: .init(statusCode: status),
                headers: ["content-type": type, "kv-served-by": "w1"])
            context.write(wrapOutboundOut(.head(head)), promise: nil)
            context.write(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(string: body)))), promise: nil)
            context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
        }
    }
}
