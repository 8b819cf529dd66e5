import AsyncHTTPClient
import KVControllerHTTP
import Logging
import NIOCore
import NIOHTTP1
import NIOPosix
import ServiceLifecycle
import Testing

@Suite(.timeLimit(.minutes(1))) struct StoppingTests {
    /// An open page, or a client that follows events, must not keep the process from exiting.
    @Test(arguments: ["/stream", "/events"])
    func `a graceful shutdown closes open streams`(target: String) async throws {
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        let (ports, bound) = AsyncStream.makeStream(of: Int.self)
        let server = ControllerHTTPServer(
            service: ScriptedController(), host: "127.0.0.1", port: 0,
            eventLoopGroup: MultiThreadedEventLoopGroup.singleton, logger: logger, onBound: { bound.yield($0) })
        let services = ServiceGroup(services: [server], logger: logger)
        let client = HTTPClient(eventLoopGroup: MultiThreadedEventLoopGroup.singleton)
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await services.run() }
            let port = try #require(await ports.first { _ in true })
            var request = HTTPClientRequest(url: "http://127.0.0.1:\(port)\(target)")
            request.headers.add(name: "Accept", value: "text/event-stream")
            let response = try await client.execute(request, timeout: .seconds(30))
            var parts = 0
            for try await _ in response.body {
                parts += 1
                if parts == 1 { await services.triggerGracefulShutdown() }
            }
            #expect(parts > 0)
            try await group.waitForAll()
        }
        try await client.shutdown()
    }
}
