import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import KVNode

@Suite struct CoreLoopTests {
    /// Posts a command during every turn, as busy reader threads do.
    private final class Flood: Sendable {
        let hasAccepted = Atomic(false)
        private let deadline = NIODeadline.now() + .seconds(60)

        func run(on loop: CoreLoop, result: EventLoopPromise<Bool>) {
            let isOver = hasAccepted.load(ordering: .relaxed)
            guard !isOver, NIODeadline.now() < deadline else { return result.succeed(isOver) }
            loop.run { [self] _ in run(on: loop, result: result) }
        }
    }

    @Test func socketsAreReadWhileCommandsKeepArriving() async throws {
        let (stepped, flood) = (try SteppedCore(), Flood())
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let server = try await ServerBootstrap(group: group)
            .childChannelInitializer { channel in
                flood.hasAccepted.store(true, ordering: .relaxed)
                return channel.close()
            }
            .bind(host: "127.0.0.1", port: 0).get()
        let loop = CoreLoop(loop: server.eventLoop)
        let result = server.eventLoop.makePromise(of: Bool.self)
        loop.start { stepped.core }
        flood.run(on: loop, result: result)
        _ = await loop.perform { _ in true }
        let client = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
        _ = try await client.connect(to: try #require(server.localAddress)).get()
        #expect(try await result.futureResult.get())
        try await group.shutdownGracefully()
        withExtendedLifetime(stepped) {}
    }
}
