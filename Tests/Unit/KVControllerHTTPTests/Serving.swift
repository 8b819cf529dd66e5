import AsyncHTTPClient
import HTTPTypes
import HummingbirdCore
import KVController
import KVControllerHTTP
import KVHTTP
import Logging
import NIOCore
import NIOHTTP1
import NIOPosix
import ServiceLifecycle
import Synchronization

/// A node as the controller sees it. It records its requests, and responds with the result of `reply`.
final class FakeNode: Sendable {
    struct Seen: Sendable {
        var method: String
        var target: String
        var headers: HTTPFields
        var body: String
    }

    let name: String
    let seen = Mutex<[Seen]>([])
    private let reply: @Sendable (Seen) async throws -> Response

    init(_ name: String, reply: @escaping @Sendable (Seen) async throws -> Response) {
        self.name = name
        self.reply = reply
    }

    var routes: Routes {
        Routes(
            [],
            otherwise: Route("/*", label: "all", access: .unauthenticated, inputs: [:]) { try await self.handle($0) })
    }

    private func handle(_ request: RequestContext) async throws -> Response {
        let body = String(buffer: try await request.body.collect(upTo: 16 << 20))
        let seen = Seen(
            method: request.method.rawValue, target: String(request.path) + (request.query.map { "?\($0)" } ?? ""),
            headers: request.headers,
            body: body)
        self.seen.withLock { $0.append(seen) }
        return try await reply(seen)
    }
}

struct Cluster: Sendable {
    let controller: ScriptedController
    let client: HTTPClient
    let port: Int

    func request(
        _ method: HTTPMethodName, _ target: String, _ headers: [(String, String)] = [], body: String? = nil
    ) async throws -> (status: Int, headers: [String: String], body: String) {
        var request = HTTPClientRequest(url: "http://127.0.0.1:\(port)\(target)")
        request.method = .RAW(value: method.rawValue)
        for (name, value) in headers { request.headers.add(name: name, value: value) }
        if let body { request.body = .bytes(ByteBuffer(string: body)) }
        let response = try await client.execute(request, timeout: .seconds(20))
        var fields: [String: String] = [:]
        for (name, value) in response.headers { fields[name.lowercased()] = value }
        return (Int(response.status.code), fields, String(buffer: try await response.body.collect(upTo: 64 << 20)))
    }

    /// The first messages of a stream, until `isEnough` or the end.
    func stream(
        _ target: String, _ headers: [(String, String)] = [], until isEnough: (String) -> Bool
    ) async throws -> (type: String?, text: String) {
        var request = HTTPClientRequest(url: "http://127.0.0.1:\(port)\(target)")
        for (name, value) in headers { request.headers.add(name: name, value: value) }
        let response = try await client.execute(request, timeout: .seconds(30))
        var text = ""
        for try await part in response.body {
            text += String(buffer: part)
            if isEnough(text) { break }
        }
        return (response.headers.first(name: "content-type"), text)
    }
}

enum HTTPMethodName: String, Sendable {
    case get = "GET"
    case head = "HEAD"
    case put = "PUT"
    case delete = "DELETE"
    case post = "POST"
    case patch = "PATCH"
}

/// A controller in front of `nodes`, and of the `unreachable` nodes, whose port has no listener.
func withCluster(
    nodes: [FakeNode] = [], unreachable: [String] = [], security: ServerSecurity = .none,
    _ body: (Cluster) async throws -> Void
) async throws {
    var logger = Logger(label: "test")
    logger.logLevel = .critical
    let controller = ScriptedController()
    let client = HTTPClient(eventLoopGroup: MultiThreadedEventLoopGroup.singleton)
    try await withThrowingTaskGroup(of: Void.self) { group in
        var endpoints = unreachable.map { NodeEndpoint(name: $0, address: "127.0.0.1:1") }
        for node in nodes {
            let (ports, bound) = AsyncStream.makeStream(of: Int.self)
            let server = HTTPServer(
                host: "127.0.0.1", port: 0, limits: HTTPServerLimits(), security: .none, routes: node.routes,
                eventLoopGroup: MultiThreadedEventLoopGroup.singleton,
                logger: logger, clusterID: { "7" }, onBound: { bound.yield($0) })
            group.addTask { try await server.run() }
            for await port in ports {
                endpoints.append(NodeEndpoint(name: node.name, address: "127.0.0.1:\(port)"))
                break
            }
        }
        controller.script.withLock { [endpoints] in $0.endpoints = endpoints }
        let (ports, bound) = AsyncStream.makeStream(of: Int.self)
        let server = ControllerHTTPServer(
            service: controller, host: "127.0.0.1", port: 0, security: security, maximumBodyLength: 4 << 20,
            eventLoopGroup: MultiThreadedEventLoopGroup.singleton, logger: logger, onBound: { bound.yield($0) })
        group.addTask { try await server.run() }
        for await port in ports {
            do {
                try await body(Cluster(controller: controller, client: client, port: port))
            } catch {
                try await client.shutdown()
                throw error
            }
            break
        }
        group.cancelAll()
    }
    try await client.shutdown()
}
