internal import HTTPTypes
internal import NIOCore

/// Sends an error to clients that use plain HTTP on a TLS port. Otherwise they would only see the connection close, and
/// could not know whether their write was applied.
final class EncryptionGuard: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Every TLS handshake begins with this byte (RFC 8446, 5.1), and no HTTP request does.
    private static let tlsHandshakeByte: UInt8 = 22

    private let serverState: SharedServerState
    private var hasSentRejection = false

    init(_ serverState: SharedServerState) { self.serverState = serverState }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        guard !hasSentRejection, let first = bytes.readableBytesView.first else { return }
        guard first != EncryptionGuard.tlsHandshakeByte else {
            context.fireChannelRead(data)
            return context.pipeline.syncOperations.removeHandler(self, promise: nil)
        }
        hasSentRejection = true
        let id = serverState.requestIDs.make()
        let response = serverState.wireBytes(
            of: Problem.encryptionRequired.preparedResponse(requestID: id), requestID: id, omitsBody: false,
            shouldClose: true)
        context.writeAndFlush(wrapOutboundOut(response)).assumeIsolated().whenComplete { _ in
            context.close(promise: nil)
        }
    }
}

extension Problem {
    fileprivate static let encryptionRequired = Problem(
        .badRequest, "encryption_required",
        "this cluster accepts only TLS-encrypted connections; use https:// and the cluster's CA certificate, ca.crt (kv: KV_CA, curl: --cacert)",
        outcome: .notApplied)
}

/// Notifies the `ConnectionGuard` when bytes arrive. It precedes the HTTP parser on connections that have no
/// `FastPathHandler`.
final class InboundBytesNotifier: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let connection: ConnectionGuard

    init(_ connection: ConnectionGuard) { self.connection = connection }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        connection.recordBytesArrived()
        context.fireChannelRead(data)
    }
}
