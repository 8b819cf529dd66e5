package import KVNode
package import KVSecurity
package import Logging
package import NIOCore
import NIOPosix
import NIOSSL
import ServiceLifecycle

/// Serves one Redis database on one port. All of its connections share one event loop.
package struct RedisServer: Service {
    private let settings: ListenerSettings
    private let node: any ApplicationGateway
    private let certificates: ClusterCertificates?
    private let access: AccessControl?
    private let metrics: ListenerMetrics
    private let audit: AuditTrail
    private let loop: any EventLoop
    private let logger: Logger
    private let bindError: @Sendable (Int32) -> any Error

    /// - Parameter bindError: converts the `errno` of a failed bind into the error to throw.
    package init(
        _ settings: ListenerSettings, node: any ApplicationGateway, certificates: ClusterCertificates?,
        access: AccessControl?, metrics: ListenerMetrics, audit: AuditTrail, loop: any EventLoop, logger: Logger,
        bindError: @escaping @Sendable (Int32) -> any Error
    ) {
        self.settings = settings
        self.node = node
        self.certificates = certificates
        self.access = access
        self.metrics = metrics
        self.audit = audit
        self.loop = loop
        self.logger = logger
        self.bindError = bindError
    }

    /// Serves until graceful shutdown or cancellation, and then finishes the commands in progress.
    package func run() async throws {
        let listener = try await loop.submit {
            let listener = try Listener(
                settings, node: node, access: access, metrics: metrics, loop: loop, logger: logger)
            listener.flushCommandAudit = FlushCommandAudit(trail: audit, database: settings.database, logger: logger)
            return NIOLoopBound(listener, eventLoop: loop)
        }.get()
        let channel: any Channel
        do {
            channel = try await bootstrap(listener).bind(host: settings.host, port: settings.port).get()
        } catch let error as IOError {
            throw bindError(error.errnoCode)
        }
        loop.execute { listener.value.start() }
        logger.notice(
            "Redis listener started",
            metadata: ["address": "\(settings.host):\(settings.port)", "database": "\(settings.database)"])
        // Ignore the error, because cancellation also stops the server.
        try? await gracefulShutdown()
        try await channel.close()
        try await loop.flatSubmit { listener.value.stop() }.get()
    }

    private func bootstrap(_ listener: NIOLoopBound<Listener>) -> ServerBootstrap {
        ServerBootstrap(group: loop)
            .serverChannelOption(.backlog, value: 4_096)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { $0.closeOnExecFuture() }
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelOption(.maxMessagesPerRead, value: 4)
            .childChannelInitializer { [certificates] channel in
                channel.eventLoop.makeCompletedFuture {
                    channel.closeOnExec()
                    let pipeline = channel.pipeline.syncOperations
                    if let certificates { try pipeline.addHandlers(PlaintextGuard(), certificates.httpHandler()) }
                    try pipeline.addHandler(Connection(listener.value))
                }
            }
    }
}

/// Sends an error to clients that do not use TLS, which would otherwise only see the connection close.
private final class PlaintextGuard: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private static let tlsHandshakeRecordType: UInt8 = 22
    private var isRejected = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isRejected, let first = unwrapInboundIn(data).readableBytesView.first else { return }
        guard first != Self.tlsHandshakeRecordType else {
            context.fireChannelRead(data)
            return context.pipeline.syncOperations.removeHandler(self, promise: nil)
        }
        isRejected = true
        let error = ByteBuffer(
            string: "-ERR this port requires TLS; use rediss:// or redis-cli --tls --cacert ca.crt\r\n")
        context.writeAndFlush(wrapOutboundOut(error)).assumeIsolated().whenComplete { _ in context.close(promise: nil) }
    }
}
