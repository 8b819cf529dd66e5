internal import NIOCore
internal import NIOEmbedded
internal import NIOHTTP1

/// The pipeline contexts of the HTTP parser and encoder that Hummingbird adds to a connection. They are found by their
/// types, which are not part of Hummingbird's API and may change.
struct HTTPCodec {
    struct Unsupported: Error, CustomStringConvertible {
        let cause: any Error

        var description: String {
            "cannot start the HTTP server: Hummingbird did not set up the expected HTTP/1 parser and encoder "
                + "(\(cause)). Rebuild with the versions in kvstore's Sources/Packaging/dependencies.txt"
        }
    }

    let parser: ChannelHandlerContext
    let encoder: ChannelHandlerContext

    /// Must be called on the channel's event loop.
    init(of channel: any Channel) throws {
        let pipeline = channel.pipeline.syncOperations
        parser = try pipeline.context(handlerType: ByteToMessageHandler<HTTPRequestDecoder>.self)
        encoder = try pipeline.context(handlerType: HTTPResponseEncoder.self)
    }

    /// Runs `setUp` on an in-memory channel, and checks that the parser and the encoder are found. An incompatible
    /// dependency then causes a startup failure, instead of closing every connection.
    static func verify<Value: Sendable>(_ setUp: (any Channel) -> EventLoopFuture<Value>) throws(Unsupported) {
        let channel = EmbeddedChannel()
        do {
            let future = setUp(channel)
            channel.embeddedEventLoop.run()
            // Keep the result of `setUp` alive until the channel is closed. It holds the connection's writer, and
            // releasing the writer while its channel is open would trap.
            try withExtendedLifetime(try future.wait()) {
                let found = Result { _ = try HTTPCodec(of: channel) }
                _ = try channel.finish(acceptAlreadyClosed: true)
                try found.get()
            }
        } catch {
            throw Unsupported(cause: error)
        }
    }
}
