internal import HTTPTypes
internal import HummingbirdCore
internal import KVController
internal import KVDocuments
internal import KVHTTP
internal import KVProtocols
internal import KVSecurity

extension Routes {
    /// The routes of a controller: its own, and those that it forwards to nodes. Routes with the label `"state"` are
    /// forwarded to the active controller if it runs in another process.
    init(_ service: any ControllerService, _ proxy: RequestProxy, _ streams: StateStreams) {
        let adminUnlessReading = RequiredAccess.read(otherMethods: .admin)
        func routeToNodes(
            _ path: StaticString, _ policy: ForwardingPolicy, label: String = "forwarded",
            access: RequiredAccess = .read(otherMethods: .write), inputs: RouteInputs.Table = [.get: []]
        ) -> Route {
            Route(path, label: label, access: access, inputs: inputs) { try await proxy.respond($0, policy) }
        }
        let (cluster, nodes) = (ClusterEndpoints(service: service), NodeEndpoints(service: service))
        let forwarder = ControllerForwarder(service: service, proxy: proxy)
        let routes: [Route] = [
            routeToNodes("/kv/*", .standard, inputs: RouteInputs.singleKeyRoute),
            routeToNodes("/keys", .standard, inputs: RouteInputs.keyRangeRoute),
            routeToNodes("/count", .scan), routeToNodes("/ttl/*", .standard, inputs: RouteInputs.ttlRoute),
            routeToNodes("/replicas", .standard), routeToNodes("/session", .standard, inputs: [.post: .body]),
            routeToNodes("/backup", .standard), routeToNodes("/backup/page", .standard),
            routeToNodes("/backup/cut", .standard, access: .read(otherMethods: .read), inputs: [.post: []]),
            routeToNodes(
                "/backup/scans", .standard, access: .read(otherMethods: .read), inputs: [.get: [], .delete: []]),
            routeToNodes("/backup/report", .standard, access: .read(otherMethods: .read), inputs: [.post: []]),
            routeToNodes("/restore/floor", .standard, inputs: [.post: []]),
            Route(
                "/top", label: "forwarded", access: adminUnlessReading,
                respond: ClusterTop(service: service, proxy: proxy).respond),
            // Nodes check the permissions for each operation.
            routeToNodes("/batch", .batch, access: .read(otherMethods: .read), inputs: [.post: .body]),
            routeToNodes("/txn", .transaction, access: .read(otherMethods: .read), inputs: [.post: .body]),
            Route(
                "/internal/heartbeat", label: "heartbeat", access: .clusterProcess, inputs: [.post: .body],
                respond: nodes.respondToHeartbeat),
            .get("/health", label: "state", access: .anyToken, respond: cluster.health),
            .get("/nodes", label: "state") { _ in
                try JSON.response(await service.readWithoutBlocking { await $0.nodes() })
            },
            .get("/partitions", label: "state") { _ in
                try JSON.response(await service.readWithoutBlocking { try await $0.partitions() })
            },
            Route(
                "/nodes/*", label: "state", access: adminUnlessReading, inputs: [.get: [], .post: [], .delete: []],
                respond: nodes.respond),
            Route(
                "/join", label: "state", access: adminUnlessReading, inputs: [.get: [], .post: []],
                respond: EnrollmentEndpoints(service: service).join),
            Route(
                "/tokens", label: "state", access: .admin, inputs: [.get: [], .post: [], .delete: []],
                respond: EnrollmentEndpoints(service: service).tokens),
            .get(
                "/tokens/backup", label: "state", access: .admin,
                respond: EnrollmentEndpoints(service: service).backUpTokens),
            Route(
                "/tokens/restore", label: "state", access: .admin, inputs: [.post: .body],
                respond: EnrollmentEndpoints(service: service).restoreTokens),
            Route(
                "/internal/tokens", label: "heartbeat", access: .clusterProcess, inputs: [.post: .body],
                respond: EnrollmentEndpoints(service: service).exchangeTokens),
            Route("/map", label: "state", access: adminUnlessReading, respond: cluster.map),
            Route(
                "/alarm/acknowledge", label: "state", access: adminUnlessReading, inputs: [.post: []],
                respond: cluster.acknowledgeAlarm),
            Route(
                "/policy", label: "state", access: adminUnlessReading, inputs: [.get: [], .put: .body],
                respond: cluster.policy),
            Route("/policy/plan", label: "state", access: adminUnlessReading, respond: cluster.policyPlan),
            .get("/upgrade", label: "state") { _ in try JSON.response(await service.upgradeStatus()) },
            Route(
                "/upgrade/finish", label: "state", access: adminUnlessReading, inputs: [.post: []],
                respond: cluster.finishUpgrade),
            Route(
                "/controller/retire", label: "state", access: .admin, inputs: [.post: []],
                respond: cluster.retireController),
            // Planning a recovery blocks other recoveries, so GET needs the same permission as POST.
            Route("/recover", label: "state", access: .admin, inputs: [.get: [], .post: []], respond: cluster.recover),
            Route("/history", label: "state", access: adminUnlessReading, respond: cluster.history),
            routeToNodes("/watch", .stream, label: "streams", inputs: [.get: .lastEventID]),
            forwarder.forwarding(
                Route(
                    "/events", label: "streams", access: adminUnlessReading, inputs: [.get: .lastEventID],
                    respond: streams.respondWithEvents)),
            forwarder.forwarding(
                Route(
                    "/stream", label: "streams", access: adminUnlessReading, inputs: [.get: .lastEventID],
                    respond: streams.respondWithState
                )),
            Route(
                "/", label: "page", access: adminUnlessReading, inputs: [.get: .ifNoneMatch],
                respond: ConsoleEndpoint.respond),
            Route(
                "/redis/describe", label: "page", access: .read(otherMethods: .read), inputs: [.post: .body],
                respond: DescribeEndpoint.respond),
            .liveness, .version, .whoAmI, .openAPI,
            .readiness("/readyz") { await service.readinessObstacle() },
            .readiness("/readyz/rollout") { await service.readinessObstacle() ?? service.rolloutObstacle },
            Route(
                "/bootstrap", label: "other", access: .admin, inputs: [.post: []],
                respond: EnrollmentEndpoints(service: service).bootstrap),
            .get("/metrics", access: .anyToken) { request in
                let health =
                    await service.location() == .here
                    ? try await service.readWithoutBlocking { await $0.health() } : nil
                return ControllerMetrics.response(health, request.metrics)
            },
        ]
        let fallback = Route(
            "/*", label: "other", access: adminUnlessReading, inputs: [.get: .ifNoneMatch],
            respond: ConsoleEndpoint.respond
        )
        let controllerRoutes = routes.map { $0.label == "state" ? forwarder.forwarding($0) : $0 }
        self.init(controllerRoutes.map(\.convertingErrors), otherwise: fallback.convertingErrors)
    }
}

extension Route {
    fileprivate static func readiness(_ path: StaticString, obstacle: @escaping @Sendable () async -> String?) -> Route
    {
        .get(path, access: .unauthenticated) { _ in
            if let reason = await obstacle() { throw Problem.serviceUnavailable("not_ready", reason) }
            return try JSON.response(StatusDocument(status: "ready"))
        }
    }

    /// The same route, with errors of the controller converted to problem documents.
    fileprivate var convertingErrors: Route {
        withMiddleware { request, respond in
            do { return try await respond(request) } catch let error as ControllerError { throw Problem(error) }
        }
    }
}

extension Problem {
    init(_ error: ControllerError) {
        switch error.code {
        case .unknownNode: self.init(.notFound, error.code.rawValue, error.message)
        case .conflict: self.init(.conflict, error.code.rawValue, error.message)
        case .badKey: self.init(.badRequest, error.code.rawValue, error.message)
        case .notActive: self = .serviceUnavailable("unavailable", error.message)
        case .outcomeUnknown: self.init(.gatewayTimeout, "outcome_unknown", error.message, outcome: .unknown)
        case .notReady, .unavailable: self = .serviceUnavailable(error.code.rawValue, error.message)
        }
    }
}

/// The controller's `/metrics`.
enum ControllerMetrics {
    /// Builds the response in the Prometheus text format.
    /// - Parameter health: `nil` unless this is the active controller, so that only one process reports the cluster's
    ///   metrics.
    static func response(_ health: HealthDocument?, _ metrics: RequestMetrics) -> Response {
        var text = PrometheusText()
        text.family("kv_controller_info", "The controller and its version.", "gauge")
        text.sample("kv_controller_info", "version=\"\(KVVersion.current)\"", 1)
        text.gauge("kv_controller_active", "1 if this process is the active controller.", health == nil ? 0 : 1)
        if let health { write(health, to: &text) }
        metrics.write(to: &text)
        return text.response
    }

    private static func write(_ health: HealthDocument, to text: inout PrometheusText) {
        text.gauge("kv_map_epoch", "Epoch of the newest cluster map.", health.mapEpoch)
        text.gauge("kv_nodes", "Nodes in the cluster.", health.nodes.total)
        text.gauge("kv_nodes_up", "Nodes that are up.", health.nodes.up)
        let isSplit: Bool = health.reasonCodes.contains(.clusterSplit)
        text.gauge("kv_cluster_split", "1 if the cluster has split, and no side is chosen.", isSplit ? 1 : 0)
        text.family("kv_partitions", "Partitions, by state.", "gauge")
        text.sample("kv_partitions", "state=\"ok\"", health.partitions.ok)
        text.sample("kv_partitions", "state=\"moving\"", health.partitions.moving)
        text.sample("kv_partitions", "state=\"under_replicated\"", health.partitions.underReplicated)
        text.sample("kv_partitions", "state=\"leaderless\"", health.partitions.leaderless)
        if let unavailable = health.unavailable, let redundancy = health.redundancy {
            text.family("kv_partitions_unavailable", "Partitions in which this operation fails.", "gauge")
            text.sample("kv_partitions_unavailable", "operation=\"read\"", unavailable.reads)
            text.sample("kv_partitions_unavailable", "operation=\"write\"", unavailable.writes)
            text.gauge(
                "kv_complete_replicas", "The fewest complete replicas that any partition has.", redundancy.copies)
            text.family("kv_tolerated_failures", "Further failures that every partition survives.", "gauge")
            text.sample("kv_tolerated_failures", "domain=\"node\"", redundancy.nodeFailures)
            if let zones = redundancy.zoneFailures { text.sample("kv_tolerated_failures", "domain=\"zone\"", zones) }
        }
        text.family("kv_node_condition", "1 while the node has this condition.", "gauge")
        for condition in health.conditions ?? [] {
            let (node, code) = (
                PrometheusText.escaped(condition.node ?? ""), PrometheusText.escaped(condition.code.rawValue)
            )
            text.sample("kv_node_condition", "node=\"\(node)\",code=\"\(code)\"", 1)
        }
    }
}
