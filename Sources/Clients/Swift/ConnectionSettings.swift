package import AsyncHTTPClient
internal import Glibc
internal import KVSecurity
package import NIOCore
package import NIOSSL

/// The settings of an HTTP client. The client library, the CLI, the controller and nodes all create their HTTP clients
/// from this type.
package struct ConnectionSettings: Sendable {
    /// How long an idle connection is kept. This is well below the idle timeouts of servers and proxies, so that a new
    /// request does not race with the other end closing the connection.
    private static let idleTimeout = TimeAmount.seconds(5)

    private let timeout: HTTPClient.Configuration.Timeout
    private let connectionsPerHost: Int
    private let deliveryTimeout: TimeAmount?

    /// - Parameters:
    ///   - readTimeout: the maximum time without data during a response. With `nil`, only the request's deadline
    ///     applies.
    ///   - deliveryTimeout: how long the kernel tries to deliver a request before discarding it. With `nil`, the kernel
    ///     keeps retransmitting for minutes, even after the connection is closed.
    ///   - connectionsPerHost: additional concurrent requests wait for a free connection.
    package init(
        connectTimeout: TimeAmount, readTimeout: TimeAmount? = nil, deliveryTimeout: TimeAmount? = nil,
        connectionsPerHost: Int
    ) {
        self.deliveryTimeout = deliveryTimeout
        timeout = .init(connect: connectTimeout, read: readTimeout)
        self.connectionsPerHost = connectionsPerHost
    }

    /// Creates a client, which the caller must shut down.
    package func makeClient(on group: any EventLoopGroup, tls: TLSConfiguration?, isTracingEnabled: Bool = true)
        -> HTTPClient
    {
        // Our servers never redirect, so a redirect would take the request and its token somewhere else.
        var configuration = HTTPClient.Configuration(
            tlsConfiguration: tls, redirectConfiguration: .disallow, timeout: timeout,
            connectionPool: .init(
                idleTimeout: Self.idleTimeout, concurrentHTTP1ConnectionsPerHostSoftLimit: connectionsPerHost))
        // Report `ECONNREFUSED` immediately, so that the caller can fail over.
        configuration.connectionPool.retryConnectionEstablishment = false
        configuration.httpVersion = .http1Only
        if !isTracingEnabled { configuration.tracing.tracer = nil }
        let milliseconds: Int? = deliveryTimeout.map { Int($0.nanoseconds / 1_000_000) }
        // Despite its name, this hook is the library's only way to configure a socket.
        configuration.http1_1ConnectionDebugInitializer = { channel in
            channel.closeOnExecFuture().flatMap {
                guard let milliseconds else { return channel.eventLoop.makeSucceededVoidFuture() }
                let option = NIOBSDSocket.Option(rawValue: TCP_USER_TIMEOUT)
                return channel.setOption(.tcpOption(option), value: milliseconds)
            }
        }
        return HTTPClient(eventLoopGroup: group, configuration: configuration)
    }
}
