internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVSecurity
internal import KVService

extension Routes {
    /// The routes of a node.
    /// - Parameter usesFastPath: `false` sends every request through the general path, which gives the same responses
    ///   but uses more CPU time.
    init(_ service: KeyService, controllerURL: String?, maximumBodyLength: Int?, usesFastPath: Bool) {
        let bounds = BodyBounds(service.valueLimits, maximumBodyLength: maximumBodyLength)
        let key = KeyEndpoint(service: service, bounds: bounds)
        let keys = KeysEndpoint(service: service)
        let batch = BatchEndpoint(service: service, bounds: bounds)
        let transaction = TransactionEndpoint(service: service, bounds: bounds)
        let replicas = ReplicasEndpoint(service: service)
        let watch = WatchEndpoint(service: service)
        let status = StatusEndpoints(service: service, controllerURL: controllerURL)
        let backups = BackupEndpoints(service: service)
        let writing = RequiredAccess.reading(orChanging: .write)
        let routes: [Route] = [
            Route(
                "/kv/*", label: "kv", access: writing, inputs: RouteInputs.key,
                fastPath: usesFastPath ? KeyFastPath(service: service, bounds: bounds) : nil,
                respond: key.respond),
            Route("/keys", label: "keys", access: writing, inputs: RouteInputs.keys, respond: keys.respond),
            Route("/count", label: "keys", access: writing, respond: PrefixEndpoint(service: service).count),
            Route(
                "/ttl/*", label: "kv", access: writing, inputs: RouteInputs.ttl,
                respond: TTLEndpoint(service: service).respond),
            // A batch or transaction of only gets is a read, so these two routes need only read permission. The service
            // checks the permissions for each operation.
            Route(
                "/batch", label: "batch", access: .reading(orChanging: .read), inputs: [.post: .body],
                fastPath: usesFastPath ? batch : nil, respond: batch.respond),
            Route(
                "/txn", label: "txn", access: .reading(orChanging: .read), inputs: [.post: .body],
                fastPath: usesFastPath ? transaction : nil,
                respond: transaction.respond),
            Route(
                "/session", label: "batch", access: writing, inputs: [.post: .body],
                respond: SessionEndpoint(service: service, bounds: bounds).respond),
            Route("/replicas", label: "replicas", access: writing, respond: replicas.respond),
            Route("/watch", label: "watch", access: writing, inputs: [.get: .lastEventID], respond: watch.respond),
            Route("/backup", label: "backup", access: writing, respond: backups.describe),
            Route("/backup/page", label: "backup", access: writing, respond: backups.page),
            Route(
                "/backup/report", label: "backup", access: .reading(orChanging: .read), inputs: [.post: []],
                respond: backups.report),
            Route(
                "/restore/floor", label: "backup", access: writing, inputs: [.post: []], respond: backups.raiseVersions),
            .alive, .version, .whoAmI, .description,
            .get("/readyz", access: .nothing, respond: status.ready),
            .get("/health", respond: status.health),
            .get("/metrics", respond: status.metrics),
        ]
        let rest = Route("/*", label: "other", access: writing, inputs: [:]) {
            throw ControllerPaths.notFound($0.path, node: service.name, controllerURL: controllerURL)
        }
        self.init(routes.map { $0.named(service.name) }, otherwise: rest.named(service.name))
    }
}

extension Route {
    /// Returns this route, wrapped so that it adds the node's name to its responses and converts the service's errors
    /// to a `Problem`.
    fileprivate func named(_ node: String) -> Route {
        let servedBy = HTTPField(name: .kvServedBy, value: node)
        return responding { request, respond in
            do {
                var response = try await respond(request)
                response.headers.append(servedBy)
                return response
            } catch let error as ServiceError {
                var problem = Problem(error)
                problem.headers.append(servedBy)
                throw problem
            } catch var problem as Problem {
                problem.headers.append(servedBy)
                throw problem
            }
        }
    }
}
