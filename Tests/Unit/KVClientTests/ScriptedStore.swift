import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

/// A server that sends the responses that a test defines, in order, and then keeps repeating the last one. Requests for
/// the map have a separate response, and are not counted.
final class ScriptedStore: Sendable {
    struct Reply: Sendable {
        enum End: Sendable {
            case whole
            /// The connection closes without a response.
            case nothing
            /// The connection closes with this number of bytes missing from the body.
            case missing(Int)
            /// There is no response, and the connection stays open.
            case silence
            /// The body never ends.
            case open
        }

        var status = 200
        var headers: [(String, String)] = []
        var body = ""
        var end = End.whole

        static let hangUp = Reply(end: .nothing)
        static let silence = Reply(end: .silence)
        /// A node's response to a request for the map.
        static let node = problem(404, "unknown_path")
        static let login = Reply(headers: [("content-type", "text/html")], body: "<html>Who are you?</html>")

        static func json(_ body: String, status: Int = 200, _ headers: [(String, String)] = []) -> Reply {
            Reply(
                status: status, headers: [("content-type", "application/json"), ("kv-served-by", "worker1")] + headers,
                body: body)
        }

        static func problem(_ status: Int, _ code: String, _ outcome: String? = nil, version: String? = nil) -> Reply {
            let outcome = outcome.map { ",\"outcome\":\"\($0)\"" } ?? ""
            return Reply(
                status: status,
                headers: [("content-type", "application/problem+json"), ("kv-served-by", "worker1")]
                    + (version.map { [("etag", "\"\($0)\"")] } ?? []),
                body: """
                    {"type":"urn:kv:problem:\(code)","title":"","status":\(status),"detail":"said \(code)","code":"\(code)"\(outcome)}
                    """)
        }

        static func written(_ key: String, _ version: String = "1.2.3") -> Reply {
            json(
                #"{"key":"\#(key)","version":"\#(version)","acks":2,"required":2}"#, [("etag", "\"\(version)\"")])
        }

        static func value(_ text: String, version: String = "1.2.3") -> Reply {
            Reply(
                headers: [
                    ("content-type", "application/octet-stream"), ("etag", "\"\(version)\""),
                    ("kv-served-by", "worker1"),
                ], body: text)
        }

        static func events(_ text: String, staysOpen: Bool = false) -> Reply {
            Reply(
                headers: [("content-type", "text/event-stream"), ("kv-served-by", "worker1")], body: text,
                end: staysOpen ? .open : .whole)
        }
    }

    private let greeting: Reply
    private let script: Mutex<[Reply]>
    private let log = Mutex<[HTTPRequestHead]>([])

    /// The requests so far.
    var requests: [HTTPRequestHead] { log.withLock { $0 } }

    init(greeting: Reply = .node, _ script: Reply...) {
        self.greeting = greeting
        self.script = Mutex(script)
    }

    /// - Parameter body: gets the server's address.
    func whileListening(_ body: (String) async throws -> Void) async throws {
        let server = try await ServerBootstrap(group: .singletonMultiThreadedEventLoopGroup)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.configureHTTPServerPipeline()
                    try channel.pipeline.syncOperations.addHandler(Handler(self))
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        do {
            try await body("127.0.0.1:\(server.localAddress?.port ?? 0)")
        } catch {
            try await server.close()
            throw error
        }
        try await server.close()
    }

    private func reply(to head: HTTPRequestHead) -> Reply {
        if head.uri == "/map" { return greeting }
        log.withLock { $0.append(head) }
        return script.withLock { $0.count > 1 ? $0.removeFirst() : $0[0] }
    }

    private final class Handler: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart
        typealias OutboundOut = HTTPServerResponsePart
        private let store: ScriptedStore
        private var head: HTTPRequestHead?

        init(_ store: ScriptedStore) { self.store = store }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            switch unwrapInboundIn(data) {
            case .head(let head): self.head = head
            case .body: break
            case .end:
                guard let head else { return }
                respond(store.reply(to: head), context)
            }
        }

        private func respond(_ reply: Reply, _ context: ChannelHandlerContext) {
            var missing = 0
            switch reply.end {
            case .silence: return
            case .nothing: return context.close(promise: nil)
            case .missing(let count): missing = count
            case .open: missing = 1
            case .whole: break
            }
            var headers = HTTPHeaders(reply.headers)
            if reply.status != 204 { headers.add(name: "content-length", value: "\(reply.body.utf8.count + missing)") }
            let head = HTTPResponseHead(version: .http1_1, status: .init(statusCode: reply.status), headers: headers)
            context.write(wrapOutboundOut(.head(head)), promise: nil)
            context.writeAndFlush(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(string: reply.body)))), promise: nil)
            if case .open = reply.end { return }
            if missing > 0 { return context.close(promise: nil) }
            context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
        }
    }
}
