import NIOCore
import NIOEmbedded
import NIOSSL

/// Tests two TLS configurations with an in-memory handshake. The handshake applies the same checks as a real
/// connection, so those checks need not be reimplemented.
enum TrialHandshake {
    /// The number of round trips, which is enough for a TLS 1.3 handshake with a retry.
    private static let roundTripCount = 4

    /// - Throws: the error with which either side rejects the other.
    static func run(server: NIOSSLContext, client: NIOSSLContext) throws {
        let (serverChannel, clientChannel) = (EmbeddedChannel(), EmbeddedChannel())
        defer { [serverChannel, clientChannel].forEach(discard) }
        try serverChannel.pipeline.syncOperations.addHandler(NIOSSLServerHandler(context: server))
        try clientChannel.pipeline.syncOperations.addHandler(NIOSSLClientHandler(context: client, serverHostname: nil))
        let address = try SocketAddress(ipAddress: "127.0.0.1", port: 0)
        for channel in [serverChannel, clientChannel] { channel.connect(to: address, promise: nil) }
        for _ in 0..<roundTripCount {
            for (sender, receiver) in [(clientChannel, serverChannel), (serverChannel, clientChannel)] {
                while let bytes = try sender.readOutbound(as: ByteBuffer.self) { try receiver.writeInbound(bytes) }
            }
        }
    }

    /// Closes the channel abruptly, because an orderly close would wait for the other side. The resulting error is
    /// expected.
    private static func discard(_ channel: EmbeddedChannel) {
        channel.pipeline.fireChannelInactive()
        _ = try? channel.finish(acceptAlreadyClosed: true)
    }
}
