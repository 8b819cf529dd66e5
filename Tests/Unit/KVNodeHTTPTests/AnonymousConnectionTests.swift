import Foundation
import KVSecurity
import NIOCore
import NIOEmbedded
import NIOHTTP1
import Testing

@testable import KVHTTP

@Suite struct AnonymousConnectionTests {
    @Test func `connections without a token are closed when few are left`() throws {
        let directory = SecurityDirectory(path: NSTemporaryDirectory() + "kv-anonymous-\(UUID())")
        try directory.create()
        defer { try? FileManager.default.removeItem(atPath: directory.path) }
        try TokenFile().write(to: directory.tokens)
        let security = ServerSecurity(access: try AccessControl(path: directory.tokens))
        let serverState = SharedServerState(
            limits: HTTPServerLimits(maximumConnections: 8), hosts: AcceptedHosts(),
            metrics: RequestMetrics(labels: ["kv"], security: .none), security: security)
        let loop = EmbeddedEventLoop()
        func connect(sending text: String, as grant: Grant? = nil) throws -> EmbeddedChannel {
            let channel = EmbeddedChannel(loop: loop)
            let pipeline = channel.pipeline.syncOperations
            try pipeline.addHandlers([HTTPResponseEncoder(), ByteToMessageHandler(HTTPRequestDecoder())])
            let guardian = ConnectionGuard(
                serverState, encoderContext: try pipeline.context(handlerType: HTTPResponseEncoder.self))
            try pipeline.addHandler(guardian)
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
            try channel.writeInbound(ByteBuffer(string: text))
            if let grant { #expect(guardian.admit(for: grant)) }
            serverState.shutdownState.socketOpened()
            return channel
        }
        let channels = [
            try connect(sending: ""), try connect(sending: "GET /"),
            try connect(sending: "PUT /kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n"),
            try connect(sending: "GET /readyz HTTP/1.1\r\nHost: a\r\n\r\n"),
            try connect(sending: "", as: Grant(name: "reader", rights: .read)),
            try connect(sending: "", as: .everything),
        ]
        loop.advanceTime(by: .seconds(3))
        #expect(channels.allSatisfy { $0.isActive })
        serverState.shutdownState.socketOpened()
        loop.advanceTime(by: .seconds(2))
        #expect(channels.map(\.isActive) == [false, false, false, true, true, true])
        for channel in channels { _ = try? channel.finish(acceptAlreadyClosed: true) }
    }
}
