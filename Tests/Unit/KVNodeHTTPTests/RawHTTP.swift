import Foundation
import KVHTTP
import KVNodeHTTP
import KVService
import Logging
import NIOPosix
import ServiceLifecycle
import Testing

/// Runs `body` with a server on a free port, and then again with a server without the fast path, because both paths
/// must give the same responses.
func withServer(
    limits: HTTPServerLimits = HTTPServerLimits(), hosts: [String] = [], security: ServerSecurity = .none,
    maximumBodyLength: Int? = nil, _ body: (RawHTTP, ScriptedNode) async throws -> Void
) async throws {
    for usesFastPath in [true, false] {
        try await withServer(
            usesFastPath: usesFastPath, limits: limits, hosts: hosts, security: security,
            maximumBodyLength: maximumBodyLength, body)
    }
}

func withServer(
    usesFastPath: Bool, limits: HTTPServerLimits = HTTPServerLimits(), hosts: [String] = [],
    security: ServerSecurity = .none,
    maximumBodyLength: Int? = nil, _ body: (RawHTTP, ScriptedNode) async throws -> Void
) async throws {
    let node = ScriptedNode()
    let (ports, bound) = AsyncStream.makeStream(of: Int.self)
    var logger = Logger(label: "test")
    logger.logLevel = .critical
    let service = KeyService(
        node: node, maximumWatches: 128, maximumResponseBytes: limits.maximumResponseBytes)
    let server = NodeHTTPServer(
        sharing: service, host: "127.0.0.1", port: 0, limits: limits, hosts: AcceptedHosts(hosts), security: security,
        maximumBodyLength: maximumBodyLength, controllerURL: "http://controller.test", usesFastPath: usesFastPath,
        eventLoopGroup: MultiThreadedEventLoopGroup.singleton, logger: logger, onBound: { bound.yield($0) })
    try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask { try await server.run() }
        for await port in ports {
            try await body(RawHTTP(port: port), node)
            break
        }
        group.cancelAll()
    }
}

/// Sends raw HTTP/1.1, so that no library normalizes the requests.
struct RawHTTP: Sendable {
    let port: Int

    struct Response: Sendable {
        var status: Int
        var headers: [String: String]
        var body: String
    }

    /// Sends one request and returns the response. The connection is closed afterwards.
    func callAsFunction(
        _ method: String, _ target: String, _ headers: [String: String] = [:], body: String? = nil
    ) async throws -> Response {
        var text = "\(method) \(target) HTTP/1.1\r\nHost: localhost:\(port)\r\nConnection: close\r\n"
        for (name, value) in headers { text += "\(name): \(value)\r\n" }
        if let body { text += "Content-Length: \(body.utf8.count)\r\n" }
        return try await send(Array((text + "\r\n" + (body ?? "")).utf8))
    }

    func json(_ method: String, _ target: String, _ body: String, _ headers: [String: String] = [:]) async throws
        -> Response
    {
        try await self(method, target, headers.merging(["Content-Type": "application/json"]) { $1 }, body: body)
    }

    /// Sends the bytes and reads until the server closes.
    func send(_ bytes: [UInt8]) async throws -> Response {
        let text = String(decoding: try await sendRaw(bytes), as: UTF8.self)
        return try #require(RawHTTP.parse(text), "no HTTP answer: \(text.prefix(200))")
    }

    /// Blocking calls run on their own thread, because the server under test needs the threads that tasks share.
    func sendRaw(_ bytes: [UInt8]) async throws -> [UInt8] {
        let response: [UInt8]? = await withCheckedContinuation { continuation in
            Thread.detachNewThread { continuation.resume(returning: request(bytes)) }
        }
        return try #require(response, "no connection")
    }

    /// Passes a connection to `body`, which may block.
    func connected<Result: Sendable>(
        receiveBuffer: Int? = nil, _ body: @escaping @Sendable (RawConnection) -> Result
    ) async throws -> Result {
        let port = port
        let result: Result? = await withCheckedContinuation { continuation in
            Thread.detachNewThread {
                continuation.resume(returning: RawConnection(port: port, receiveBuffer: receiveBuffer).map(body))
            }
        }
        return try #require(result, "no connection")
    }

    private func request(_ bytes: [UInt8]) -> [UInt8]? {
        guard let connection = RawConnection(port: port) else { return nil }
        connection.send(bytes)
        return connection.receive(upTo: .max)
    }

    static func parse(_ text: String) -> Response? {
        guard let end = text.firstRange(of: "\r\n\r\n") else { return nil }
        let lines = text[..<end.lowerBound].split(separator: "\r\n")
        guard let first = lines.first, let status = Int(first.split(separator: " ").dropFirst().first ?? "") else {
            return nil
        }
        if status == 100 { return parse(String(text[end.upperBound...])) }
        var headers: [String: String] = [:]
        for line in lines.dropFirst() {
            let parts = line.split(separator: ":", maxSplits: 1)
            let value = parts.last.map { String($0.drop { $0 == " " }) } ?? ""
            headers[String(parts[0]).lowercased()] = value
        }
        return Response(status: status, headers: headers, body: String(text[end.upperBound...]))
    }
}
