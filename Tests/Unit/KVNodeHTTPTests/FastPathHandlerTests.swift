import Foundation
import HTTPTypes
@testable import KVHTTP
import NIOCore
import NIOEmbedded
import NIOHTTP1
import Synchronization
import Testing

/// The handler in isolation, with the test driving each step.
@Suite struct FastPathHandlerTests {
    private final class Responder: FastPath {
        let maximumBodyLength = 64 << 10
        let asked = Mutex(0)
        let held = Mutex<[@Sendable (PreparedResponse) -> Void]>([])

        func handles(_ head: RequestHead) -> Bool { true }

        func respond(
            _ head: RequestHead, body: ByteBuffer, requestID: String, on loop: any EventLoop,
            completion: @escaping @Sendable (PreparedResponse) -> Void
        ) {
            asked.withLock { $0 += 1 }
            held.withLock { $0.append(completion) }
        }

        var count: Int { asked.withLock { $0 } }

        func release(_ document: PreparedResponse) {
            for completion in held.withLock({ held in
                defer { held = [] }
                return held
            }) { completion(document) }
        }
    }

    private let responder = Responder()
    private let channel = EmbeddedChannel()
    private let handler: FastPathHandler

    init() throws {
        let serverState = SharedServerState(
            limits: HTTPServerLimits(), hosts: AcceptedHosts(),
            metrics: RequestMetrics(labels: ["kv"], security: .none), security: .none
        )
        let pipeline = channel.pipeline.syncOperations
        let parser = ByteToMessageHandler(HTTPRequestDecoder(leftOverBytesStrategy: .forwardBytes))
        try pipeline.addHandlers([HTTPResponseEncoder(), parser])
        let guardian = ConnectionGuard(
            serverState, encoderContext: try pipeline.context(handlerType: HTTPResponseEncoder.self))
        try pipeline.addHandler(guardian)
        let route = Route("/kv/*", label: "kv", access: .unauthenticated, inputs: RouteInputs.singleKeyRoute) {
            throw Problem.notFound(path: $0.path)
        }
        handler = FastPathHandler(
            [FastRoute(route: route, fastPath: responder, metricsLabelIndex: 0)], connection: guardian,
            serverState: serverState)
        try pipeline.addHandler(handler, position: .before(parser))
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    }

    private func send(_ text: String) throws { try channel.writeInbound(ByteBuffer(string: text)) }

    /// Sends the response that the general path would send.
    private func respondOnGeneralPath() throws {
        try channel.writeOutbound(HTTPServerResponsePart.head(HTTPResponseHead(version: .http1_1, status: .ok)))
        try channel.writeOutbound(HTTPServerResponsePart.end(nil))
    }

    @Test func `a connection's buffer stays bounded if reads end mid-request`() throws {
        let value = String(repeating: "v", count: 32 << 10)
        let request = "PUT /kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: \(value.utf8.count)\r\n\r\n\(value)"
        try send("P")
        for _ in 0..<200 {
            try send(String(request.dropFirst()) + "P")
            responder.release(PreparedResponse(.noContent))
            while try channel.readOutbound(as: IOData.self) != nil {}
        }
        #expect(responder.count == 200)
        #expect(handler.bufferCapacity < 1 << 20)
    }

    @Test func `requests after one that closes the connection are not processed`() throws {
        try send("GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
        try respondOnGeneralPath()
        // The parser rejects the request, and the fast path is not consulted.
        _ = try? send("PUT /kv/b HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nv")
        #expect(responder.count == 0)
    }

    @Test func `the fast path resumes after a request on the general path`() throws {
        try send("GET /livez HTTP/1.1\r\nHost: x\r\n\r\nGET /kv/a HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(responder.count == 0, "the general path still owes an answer, and gets the next request too")
        try respondOnGeneralPath()
        try respondOnGeneralPath()
        try send("GET /kv/a HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(responder.count == 1)
        responder.release(PreparedResponse(.noContent))
        try send("POST /keys HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n")
        try respondOnGeneralPath()
        try send("GET /kv/a HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(responder.count == 1, "who sends what only the parser delimits stays with it")
    }

    @Test func `pipelined requests are served in order when responses exceed the channel's buffer`() throws {
        let get = "GET /kv/a HTTP/1.1\r\nHost: x\r\n\r\n"
        try send(get + get + get)
        var sent: [String] = []
        for number in 1...3 {
            #expect(responder.count == number, "one at a time")
            responder.release(PreparedResponse(.ok, body: [UInt8](repeating: UInt8(48 + number), count: 256 << 10)))
            while let part = try channel.readOutbound(as: IOData.self) {
                guard case .byteBuffer(let buffer) = part else { continue }
                sent.append(String(buffer: buffer))
            }
        }
        let bodies = sent.joined().components(separatedBy: "\r\n\r\n").dropFirst().map(\.first)
        #expect(bodies == ["1", "2", "3"])
    }

    @Test func `each pipelined request gets its own ID`() throws {
        try send(["a", "b", "c"].map { "GET /kv/k HTTP/1.1\r\nHost: x\r\nX-Request-Id: \($0)\r\n\r\n" }.joined())
        for id in ["a", "b", "c"] {
            responder.release(PreparedResponse(.noContent))
            guard case .byteBuffer(let buffer)? = try channel.readOutbound(as: IOData.self) else {
                Issue.record("no response to \(id)")
                return
            }
            #expect(String(buffer: buffer).contains("\r\nX-Request-Id: \(id)\r\n"))
        }
    }

    @Test func `a response that has not been sent is not overwritten by the next`() {
        var encoder = PreparedResponseEncoder(dateHeader: DateHeaderCache())
        let bodies = [100, 10, 0, 5_000, 100, 600, 100].enumerated().map { String(repeating: "\($0)", count: $1) }
        let responses = bodies.map {
            encoder.encode(
                PreparedResponse(.ok, body: Array($0.utf8)), requestID: "r", omitsBody: false, shouldClose: false)
        }
        #expect(responses.map { String(buffer: $0).components(separatedBy: "\r\n\r\n")[1...].joined() } == bodies)
    }

    @Test(arguments: ["worker1\r\nX-Evil: 1", "worker\u{0}", "arbeiter\u{FC}", "\u{7F}"])
    func `a leader name that is invalid in a header is omitted`(leader: String) {
        func written(_ leader: String) -> String {
            var bytes = ByteSink(capacity: 0)
            PreparedResponse(.ok, leader: leader).write(
                to: &bytes, commonHeaderLines: [], requestID: "r", omitsBody: false, shouldClose: false)
            return String(decoding: bytes.finish(), as: UTF8.self)
        }
        #expect(written(leader) == "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nX-Request-Id: r\r\n\r\n")
        #expect(written("worker1").contains("\r\nKV-Leader: worker1\r\n"))
    }
}
