import KVProtocols
import NIOCore
import NIOPosix

/// One master of a Redis cluster, with its slots.
struct RedisMaster: Equatable {
    var endpoint: LoadEndpoint
    var slots: [ClosedRange<UInt16>]

    /// Queries the endpoints in order, until one returns a valid slot map. Returns the masters that have slots, sorted
    /// by address.
    static func discover(_ endpoints: [LoadEndpoint]) async throws(LoadError) -> [RedisMaster] {
        var problems: [String] = []
        for endpoint in endpoints {
            do throws(LoadError) {
                return try await discover(endpoint)
            } catch {
                problems.append(error.description)
            }
        }
        throw LoadError(problems.joined(separator: "; "))
    }

    private static func discover(_ endpoint: LoadEndpoint) async throws(LoadError) -> [RedisMaster] {
        let masters = parse(try await queryClusterNodes(endpoint))
        guard !masters.isEmpty else {
            throw LoadError("\(endpoint) reports no slot assignments; check that it is part of a Redis cluster")
        }
        let covered = masters.flatMap(\.slots).reduce(0) { $0 + $1.count }
        guard covered == Slot.count else {
            throw LoadError("the Redis cluster of \(endpoint) covers \(covered) of \(Slot.count) slots")
        }
        return masters
    }

    private static func queryClusterNodes(_ endpoint: LoadEndpoint) async throws(LoadError) -> String {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let text = loop.makePromise(of: String.self)
        let bootstrap = ClientBootstrap(group: loop)
            .connectTimeout(.seconds(5))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(ClusterNodesHandler(response: text))
                }
            }
        let channel: any Channel
        do {
            channel = try await bootstrap.connect(host: endpoint.host, port: endpoint.port).get()
        } catch {
            text.fail(error)
            throw LoadError("cannot connect to \(endpoint): \(error)")
        }
        let timer = channel.eventLoop.scheduleTask(in: .seconds(5)) { channel.close(promise: nil) }
        defer { timer.cancel() }
        do {
            return try await text.futureResult.get()
        } catch let error as LoadError {
            throw LoadError("\(endpoint): \(error.description)")
        } catch {
            throw LoadError("\(endpoint) is not responding: \(error)")
        }
    }

    /// Parses the reply to `CLUSTER NODES`: one line per server, with its ID, address, flags, five more fields, and
    /// then its slots.
    static func parse(_ text: String) -> [RedisMaster] {
        var result: [RedisMaster] = []
        for line in text.split(whereSeparator: \.isNewline) {
            let fields = line.split(separator: " ")
            guard fields.count > 8, fields[2].split(separator: ",").contains(where: { $0 == "master" }) else {
                continue
            }
            // The address has the form `host:port@busport,name`.
            guard let endpoint = LoadEndpoint(String(fields[1].prefix { $0 != "@" })) else { continue }
            let slots = fields[8...].compactMap { field -> ClosedRange<UInt16>? in
                let ends = field.split(separator: "-").map { UInt16($0) }
                guard let first = ends.first ?? nil, let last = ends.last ?? nil, first <= last, last < Slot.count
                else { return nil }
                return first...last
            }
            if !slots.isEmpty { result.append(RedisMaster(endpoint: endpoint, slots: slots)) }
        }
        return result.sorted { ($0.endpoint.host, $0.endpoint.port) < ($1.endpoint.host, $1.endpoint.port) }
    }
}

/// Sends `CLUSTER NODES` and collects the reply.
private final class ClusterNodesHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private static let maximumResponseBytes = 4 << 20
    private let response: EventLoopPromise<String>
    private var received = ByteBuffer()

    init(response: EventLoopPromise<String>) { self.response = response }

    func channelActive(context: ChannelHandlerContext) {
        context.writeAndFlush(
            wrapOutboundOut(ByteBuffer(string: "*2\r\n$7\r\nCLUSTER\r\n$5\r\nNODES\r\n")), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var buffer = unwrapInboundIn(data)
        received.writeBuffer(&buffer)
        do throws(LoadProtocolError) {
            guard received.readableBytes <= ClusterNodesHandler.maximumResponseBytes else {
                throw LoadProtocolError("the response to CLUSTER NODES is too long")
            }
            guard let (reply, length) = try RedisReply.read(received.readableBytesView) else { return }
            guard case .bulk(let count) = reply else {
                throw LoadProtocolError("CLUSTER NODES returned \(reply)")
            }
            response.succeed(received.getString(at: received.readerIndex + length - count - 2, length: count) ?? "")
        } catch {
            response.fail(LoadError(error.description))
        }
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        response.fail(LoadError("the Redis server closed the connection or did not respond within 5 s"))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        response.fail(error)
        context.close(promise: nil)
    }
}
