internal import HTTPTypes
internal import HummingbirdCore
internal import KVDocuments
internal import KVProtocols
internal import KVSecurity
package import KVHTTP
package import Logging
package import NIOCore
public import ServiceLifecycle

/// The controller's HTTP API: the state of the cluster, operations on nodes, heartbeats, the web console, and client
/// requests that are forwarded to nodes.
///
/// HTTP/1.1 only.
public struct ControllerHTTPServer: Service {
    private let service: any ControllerService
    private let host: String
    private let port: Int
    private let limits: HTTPServerLimits
    private let hosts: AcceptedHosts
    private let security: ServerSecurity
    private let bodyLimits: ValueLimits
    private let maximumStreams: Int
    private let eventLoopGroup: any EventLoopGroup
    private let logger: Logger
    private let onBound: @Sendable (Int) async -> Void

    /// - Parameters:
    ///   - port: 0 selects any free port.
    ///   - hosts: the host names by which clients may address this server.
    ///   - security: the clients' permissions, and the credentials for requests to nodes.
    ///   - maximumBodyLength: the limit for a forwarded request's body, in bytes. The body is held in memory so that it
    ///     can be sent to another node if the first is unreachable. Nodes enforce their own, exact limits.
    ///   - maximumRedisValueLength: the limit for a put of a Redis record, if it is higher than `maximumBodyLength`.
    ///   - maximumStreams: the maximum number of concurrent event streams, including forwarded ones.
    ///   - onBound: called once with the port, after the server starts listening and before it handles a request.
    package init(
        service: any ControllerService, host: String, port: Int, limits: HTTPServerLimits = HTTPServerLimits(),
        hosts: AcceptedHosts = AcceptedHosts(), security: ServerSecurity = .none, maximumBodyLength: Int = 8 << 20,
        maximumRedisValueLength: Int = 0, maximumStreams: Int = 128, eventLoopGroup: any EventLoopGroup,
        logger: Logger, onBound: @escaping @Sendable (Int) async -> Void = { _ in }
    ) {
        self.service = service
        self.host = host
        self.port = port
        self.limits = limits
        self.hosts = hosts
        self.security = security
        bodyLimits = ValueLimits(ordinary: maximumBodyLength, redis: maximumRedisValueLength)
        self.maximumStreams = maximumStreams
        self.eventLoopGroup = eventLoopGroup
        self.logger = logger
        self.onBound = onBound
    }

    /// Serves until a graceful shutdown, which finishes the requests in progress and closes event streams, or until the
    /// task is cancelled.
    /// - Throws: `HTTPServerError` if the server cannot listen on the address.
    public func run() async throws {
        let streams = EventStreams(limit: maximumStreams)
        let caller = NodeCaller(eventLoopGroup, security, streams: streams)
        let proxy = RequestProxy(service: service, caller: caller, bodyLimits: bodyLimits)
        let server = HTTPServer(
            host: host, port: port, limits: limits, hosts: hosts, security: security,
            routes: Routes(service, proxy, StateStreams(service: service, streams: streams)),
            eventLoopGroup: eventLoopGroup, logger: logger,
            clusterID: { [service] in await service.clusterID() },
            certificateGate: CertificateGate(
                clusterNodes: { [service] in await service.members() }, exemption: UnjoinedNodeAccess.exemption),
            deliverAudit: { [service] in await service.record($0) }, onBound: onBound)
        do {
            try await withGracefulShutdownHandler {
                try await server.run()
            } onGracefulShutdown: {
                streams.endAll()
            }
        } catch {
            try await caller.shutdown()
            throw error
        }
        try await caller.shutdown()
    }
}
