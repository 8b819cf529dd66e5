internal import HTTPTypes
internal import HummingbirdCore
package import KVLimits
package import KVProtocols
internal import KVSecurity
package import Logging
package import NIOCore
internal import ServiceLifecycle

/// The HTTP/1.1 server of nodes and controllers: routing, request IDs, origin checks, permissions, limits, problem
/// documents and security headers. Uses Hummingbird's server without its router, because the router would normalize
/// paths, and so alter the keys in them.
package struct HTTPServer: Service {
    private let host: String
    private let port: Int
    private let routes: Routes
    private let serverState: SharedServerState
    private let eventLoopGroup: any EventLoopGroup
    private let logger: Logger
    private let onBound: @Sendable (Int) async -> Void

    /// - Parameters:
    ///   - port: 0 selects any free port.
    ///   - hosts: the host names that clients may use for this server.
    ///   - responseBudget: the memory budget for responses. If `routes` has fast paths, pass the budget that they use.
    ///   - now: the time for the `Date` header, in milliseconds since 1970, unless it is the machine's.
    ///   - clusterID: looks up the ID to compare `KV-Cluster-ID` with; returns `nil` without a cluster map.
    ///   - deliverAudit: adds an audit record to the event log. If it returns `false`, the next heartbeat carries the
    ///     record.
    ///   - onBound: receives the port before the first request is served.
    package init(
        host: String, port: Int, limits: HTTPServerLimits, hosts: AcceptedHosts = AcceptedHosts(),
        security: ServerSecurity, routes: Routes, responseBudget: MemoryBudget? = nil,
        eventLoopGroup: any EventLoopGroup,
        logger: Logger, now: (@Sendable () -> UInt64)? = nil,
        clusterID: @escaping @Sendable () async -> String? = { nil },
        certificateGate: CertificateGate = CertificateGate(),
        deliverAudit: @escaping @Sendable (AuditRecord) async -> Bool = { _ in false },
        onBound: @escaping @Sendable (Int) async -> Void
    ) {
        self.host = host
        self.port = port
        self.routes = routes
        let responseBudget = responseBudget ?? MemoryBudget(limit: limits.maximumResponseBytes)
        let requestBodyBudget = MemoryBudget(limit: limits.maximumRequestBytes)
        serverState = SharedServerState(
            limits: limits, hosts: hosts,
            metrics: RequestMetrics(
                labels: routes.labels, security: security, responseBudget: responseBudget,
                requestBodyBudget: requestBodyBudget),
            security: security, responseBudget: responseBudget, requestBodyBudget: requestBodyBudget,
            clusterGuard: ClusterGuard(clusterID),
            certificateGate: certificateGate, deliverAudit: deliverAudit,
            dateHeader: now.map(DateHeaderCache.init) ?? DateHeaderCache())
        self.eventLoopGroup = eventLoopGroup
        self.logger = logger
        self.onBound = onBound
    }

    /// Serves until cancellation, or until a graceful shutdown, which finishes the requests in progress.
    /// - Throws: `HTTPServerError` if the server cannot listen on the address; `HTTPCodec.Unsupported`.
    package func run() async throws {
        weak var server: AnyObject?
        try await serve { server = $0 }
        // Hummingbird shuts down in a separate task, which uses the event loop once more when it ends, and keeps the
        // server alive until then. Wait for that task, because the caller is about to shut the loop down.
        let deadline = ContinuousClock.now + .seconds(1)
        while server != nil, ContinuousClock.now < deadline {
            // A cancelled caller need not wait, because only a graceful shutdown starts Hummingbird's shutdown task.
            do { try await Task.sleep(for: .milliseconds(1)) } catch { return }
        }
    }

    /// Runs Hummingbird's server. `onCreation` receives that server before it starts.
    private func serve(onCreation: (AnyObject) -> Void) async throws {
        var quietLogger = logger
        quietLogger.logLevel = max(logger.logLevel, .notice)
        let builder = HTTPServerBuilder { responder in
            let base = HTTP1Channel(responder: responder, configuration: channelConfiguration)
            try HTTPCodec.verify { base.setup(channel: $0, logger: logger) }
            return ConnectionChannel(base: base, serverState: serverState, fastRoutes: routes.fastRoutes)
        }
        // The watchers of a failed node arrive concurrently, and a dropped SYN is retried only after 1, 3, 7 or 15 s.
        // The kernel lowers the backlog to net.core.somaxconn.
        let service = try builder.buildServer(
            configuration: ServerConfiguration(
                address: .hostname(host, port: port), backlog: 16_384,
                availableConnectionsDelegate: MaximumAvailableConnections(
                    serverState.limits.maximumConnections, logger: quietLogger)),
            eventLoopGroup: eventLoopGroup, logger: quietLogger,
            responder: { request, writer, channel in try await handle(request, writer, channel) },
            onServerRunning: { channel in
                channel.eventLoop.execute { channel.closeOnExec() }
                ListenBacklog.respondToPendingClients(afterClosing: channel, serverState)
                await onBound(channel.localAddress?.port ?? port)
            })
        onCreation(service as AnyObject)
        do {
            try await service.run()
            await serverState.shutdownState.waitForSocketsToClose()
        } catch let error as IOError {
            throw HTTPServerError(host: host, port: port, errno: error.errnoCode)
        }
    }

    /// Makes every response close its connection from now on. Call this some time before a graceful shutdown, while
    /// requests are still accepted.
    package func stopKeepAlive() { serverState.shutdownState.begin() }

    private var channelConfiguration: HTTP1Channel.Configuration {
        let limits = serverState.limits
        return HTTP1Channel.Configuration(
            httpDecoderConfiguration: .init(
                maxHeaderFieldSize: limits.maximumHeaderFieldLength, maxHeaderListSize: limits.maximumHeadersLength,
                maxHeaderFieldCount: limits.maximumHeaderCount))
    }

    private func handle(_ raw: Request, _ writer: consuming ResponseWriter, _ channel: any Channel) async throws {
        let started = NIODeadline.now()
        let clientRequestID = raw.head.headerFields[.requestID]
        let id = clientRequestID.flatMap { RequestIDs.isValid($0) ? $0 : nil } ?? serverState.requestIDs.make()
        var request = RequestContext(raw, id: id, over: channel, serverState: serverState)
        let (route, metricsLabelIndex) = routes.find(request.path)
        var response = await respond(&request, route, channel)
        serverState.addCommonHeaders(&response.headers, requestID: id)
        OriginGuard.share(&response, with: request, serverState.hosts)
        // Close the connection if the body is too long or too slow, because the rest of that body is not read.
        let shouldClose =
            request.body.hasUnreadBytes && (response.status == .contentTooLarge || response.status == .requestTimeout)
        if shouldClose || request.closesConnection { response.headers.append(.connectionClose) }
        let omitsBody = request.method == .head || response.status == .notModified || response.status == .noContent
        do {
            try await writer.write(response: response.head, body: omitsBody ? ResponseBody() : response.body)
        } catch {
            // An incomplete response must close the connection. The original error is not rethrown, because it may
            // concern another connection, such as the connection to a node.
            throw CloseConnection()
        }
        // Release the memory reserved for the response, because `ConnectionGuard` now accounts for the bytes that the
        // client has not read.
        request.responseLease.forceResize(to: 0)
        // A waiting read counts as a watch, because its duration says nothing about the latency of reads.
        serverState.metrics.recordRequest(
            metricsLabelIndex: WaitParameter.isPresent(in: request) ? routes.find("/watch").label : metricsLabelIndex,
            status: response.status.code,
            microseconds: UInt64((NIODeadline.now() - started).nanoseconds / 1_000))
        if request.body.hasUnreadBytes {
            let isReusable = try await request.body.discardRest()
            if shouldClose || !isReusable { throw CloseConnection() }
        }
        if request.closesConnection { throw CloseConnection() }
    }

    private func respond(_ request: inout RequestContext, _ route: Route, _ channel: any Channel) async -> Response {
        do {
            // Check the cluster ID first. If a client that has reached the wrong cluster got any other rejection, it
            // would assume that its own cluster had sent it.
            try await serverState.clusterGuard.check(request.headers[.kvClusterID])
            try OriginGuard.check(request, serverState.hosts)
            if let response = OriginGuard.preflightResponse(to: request) { return response }
            try request.requireWholeUnencodedBody()
            request.admit(
                try await serverState.security.authorize(request, route.access, over: channel), to: route, serverState)
            if let certificates = serverState.security.certificates, request.grant.isProcess,
                let response = try await serverState.certificateGate.check(
                    &request, route.access, over: channel, certificates)
            {
                return response
            }
            if serverState.security.access != nil, route.access != .unauthenticated,
                try await !admitConnection(channel, for: request.grant)
            {
                request.closesConnection = true
                throw Problem.tooManyConnections
            }
            if let access = serverState.security.access, let field = request.headers[.authorization] {
                let token: VerifiedToken = VerifiedToken(authorization: field, grant: request.grant, access: access)
                request.isStillGranted = { token.isStillValid }
            }
            try await route.inputs(of: request.method)?.check(request)
            let response = try await runRoute(&request, route, channel)
            let length = response.body.contentLength ?? 0
            // Reserve memory for the response. Only a GET can still be rejected for lack of memory here. Other methods
            // may already have changed data, so their endpoints reserve memory beforehand.
            if request.method == .get { try request.responseLease.requireTotal(length) }
            request.responseLease.forceResize(to: length)
            return response
        } catch let problem as Problem {
            return problem.response(requestID: request.id)
        } catch {
            logger.warning("request failed", metadata: ["kv.request": "\(request.id)", "error": "\(error)"])
            return Problem(
                .internalServerError, "internal",
                "an internal error occurred; search the server's log for the request ID"
            )
            .response(requestID: request.id)
        }
    }

    private func runRoute(_ request: inout RequestContext, _ route: Route, _ channel: any Channel) async throws
        -> Response
    {
        guard let audit = AuditedRequest(request.method, path: request.path, query: request.query) else {
            return try await route.respond(request)
        }
        try await audit.identifyClient(request, over: channel, serverState)
        request.audit = audit
        return try await audit.perform(request, route, serverState, logger)
    }

    private func admitConnection(_ channel: any Channel, for grant: Grant) async throws -> Bool {
        let admit: @Sendable () -> Bool = {
            // A closed connection has no handlers, and need not count against the limit.
            (try? channel.pipeline.syncOperations.handler(type: ConnectionGuard.self))?.admit(for: grant) ?? true
        }
        return channel.eventLoop.inEventLoop ? admit() : try await channel.eventLoop.submit(admit).get()
    }
}

/// An error that is thrown after a response in order to close the connection.
private struct CloseConnection: Error {}
