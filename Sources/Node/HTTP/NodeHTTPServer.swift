internal import HTTPTypes
internal import HummingbirdCore
package import KVDocuments
public import KVHTTP
public import KVNode
internal import KVProtocols
package import KVService
public import Logging
public import NIOCore
public import ServiceLifecycle

/// The HTTP API of one node: keys, listings, batches, replicas, health and metrics.
///
/// The server supports only HTTP/1.1. It keeps no state except metrics, and gets everything else from the node's
/// service.
public struct NodeHTTPServer: Service {
    private let server: HTTPServer
    private let service: KeyService

    /// Creates a server for a node. It starts listening in `run`.
    /// - Parameters:
    ///   - port: 0 selects any free port.
    ///   - hosts: the host names by which clients may address this server.
    ///   - security: the clients' permissions.
    ///   - maximumBodyLength: the limit for a request body, in bytes; longer ones are rejected with 413. The default is
    ///     twice the maximum value length plus 1 MiB.
    ///   - maximumStreams: how many watches may be open concurrently.
    ///   - usesFastPath: `false` sends every request through the general path, which gives the same responses but uses
    ///     more CPU time.
    ///   - onBound: called once with the port, when the server is listening and before it responds to any request.
    public init(
        service: any NodeService, host: String, port: Int, limits: HTTPServerLimits = HTTPServerLimits(),
        hosts: AcceptedHosts = AcceptedHosts(), security: ServerSecurity = .none, maximumBodyLength: Int? = nil,
        maximumStreams: Int = 128, usesFastPath: Bool = true,
        eventLoopGroup: any EventLoopGroup, logger: Logger, onBound: @escaping @Sendable (Int) async -> Void = { _ in }
    ) {
        let service = KeyService(
            node: service, maximumWatches: maximumStreams, maximumResponseBytes: limits.maximumResponseBytes)
        self.init(
            sharing: service, host: host, port: port, limits: limits, hosts: hosts, security: security,
            maximumBodyLength: maximumBodyLength, usesFastPath: usesFastPath, eventLoopGroup: eventLoopGroup,
            logger: logger, onBound: onBound)
    }

    /// Creates a server for a `KeyService` that other listeners may share. The service's limits on watches and response
    /// memory apply to all of them together.
    /// - Parameters:
    ///   - controllerURL: the controller's base URL for clients.
    ///   - loss: the partitions that a recovery has lost, for `GET /health`.
    package init(
        sharing service: KeyService, host: String, port: Int, limits: HTTPServerLimits, hosts: AcceptedHosts,
        security: ServerSecurity, maximumBodyLength: Int?, controllerURL: String? = nil, usesFastPath: Bool = true,
        loss: @escaping @Sendable () -> LossDocument? = { nil }, eventLoopGroup: any EventLoopGroup, logger: Logger,
        onBound: @escaping @Sendable (Int) async -> Void
    ) {
        self.service = service
        let routes = Routes(
            service, access: security.access, controllerURL: controllerURL, maximumBodyLength: maximumBodyLength,
            usesFastPath: usesFastPath, loss: loss)
        server = HTTPServer(
            host: host, port: port, limits: limits, hosts: hosts, security: security, routes: routes,
            responseBudget: service.responseBudget,
            eventLoopGroup: eventLoopGroup, logger: logger,
            now: { service.clusterTime },
            clusterID: { await service.status().clusterID.map { String($0) } },
            // `clusterMap()` throws only if the node has no cluster map yet.
            certificateGate: CertificateGate(clusterNodes: { (try? await service.backups.clusterMap())?.nodes ?? [] }),
            onBound: onBound)
    }

    /// Makes every further response close its connection, so that clients reconnect, possibly to other nodes. Call this
    /// at the start of a shutdown, while the process is still serving.
    public func windDown() { server.stopKeepAlive() }

    /// Serves until cancelled, or until a graceful shutdown, which finishes the requests in progress and ends watches.
    /// - Throws: `HTTPServerError` if the server cannot listen on the address.
    public func run() async throws {
        try await withGracefulShutdownHandler {
            try await server.run()
        } onGracefulShutdown: { [service] in
            service.endWatches()
        }
    }
}
