internal import HTTPTypes
internal import HummingbirdCore
internal import KVDocuments
internal import KVHTTP
internal import KVSecurity
internal import KVService

extension Routes {
    /// The routes of a node.
    /// - Parameter usesFastPath: `false` sends every request through the general path, which gives the same responses
    ///   but uses more CPU time.
    init(
        _ service: KeyService, access: AccessControl?, controllerURL: String?, maximumBodyLength: Int?,
        usesFastPath: Bool, loss: @escaping @Sendable () -> LossDocument? = { nil }
    ) {
        let bodyLimits = BodyLimits(service.valueLimits, maximumBodyLength: maximumBodyLength)
        let waitingReads = WaitingReads(service: service)
        let key = KeyEndpoint(service: service, bodyLimits: bodyLimits, waitingReads: waitingReads)
        let keys = KeysEndpoint(service: service, waitingReads: waitingReads)
        let batch = BatchEndpoint(service: service, bodyLimits: bodyLimits)
        let transaction = TransactionEndpoint(service: service, bodyLimits: bodyLimits)
        let replicas = ReplicasEndpoint(service: service)
        let watch = WatchEndpoint(service: service)
        let status = StatusEndpoints(service: service, controllerURL: controllerURL, loss: loss)
        let backups = BackupEndpoints(service: service, access: access)
        let readOrWrite = RequiredAccess.read(otherMethods: .write)
        let routes: [Route] = [
            Route(
                "/kv/*", label: "kv", access: readOrWrite, inputs: RouteInputs.singleKeyRoute,
                fastPath: usesFastPath ? KeyFastPath(service: service, bodyLimits: bodyLimits) : nil,
                respond: key.respond),
            Route(
                "/keys", label: "keys", access: readOrWrite, inputs: RouteInputs.keyRangeRoute,
                fastPath: usesFastPath ? keys : nil, respond: keys.respond),
            Route("/count", label: "keys", access: readOrWrite, respond: PrefixEndpoint(service: service).count),
            Route(
                "/ttl/*", label: "kv", access: readOrWrite, inputs: RouteInputs.ttlRoute,
                respond: TTLEndpoint(service: service).respond),
            // A batch or transaction of only gets is a read, so these two routes need only read permission. The service
            // checks the permissions for each operation.
            Route(
                "/batch", label: "batch", access: .read(otherMethods: .read), inputs: [.post: .body],
                fastPath: usesFastPath ? batch : nil, respond: batch.respond),
            Route(
                "/txn", label: "txn", access: .read(otherMethods: .read), inputs: [.post: .body],
                fastPath: usesFastPath ? transaction : nil,
                respond: transaction.respond),
            Route(
                "/session", label: "batch", access: readOrWrite, inputs: [.post: .body],
                respond: SessionEndpoint(service: service, bodyLimits: bodyLimits).respond),
            Route("/replicas", label: "replicas", access: readOrWrite, respond: replicas.respond),
            Route("/watch", label: "watch", access: readOrWrite, inputs: [.get: .lastEventID], respond: watch.respond),
            Route("/backup", label: "backup", access: readOrWrite, respond: backups.describe),
            Route("/backup/page", label: "backup", access: readOrWrite, respond: backups.page),
            Route(
                "/backup/cut", label: "backup", access: .read(otherMethods: .read), inputs: [.post: []],
                respond: backups.cut),
            Route(
                "/backup/scans", label: "backup", access: .read(otherMethods: .read), inputs: [.get: [], .delete: []],
                respond: backups.scans),
            Route(
                "/backup/report", label: "backup", access: .read(otherMethods: .read), inputs: [.post: []],
                respond: backups.report),
            Route(
                "/restore/floor", label: "backup", access: readOrWrite, inputs: [.post: []],
                respond: backups.raiseVersions),
            .liveness, .version, .whoAmI, .openAPI,
            .get("/readyz", access: .unauthenticated, respond: status.ready),
            Route("/top", label: "other", access: readOrWrite, respond: TopEndpoint(service: service).respond),
            .get("/health", access: .anyToken, respond: status.health),
            .get("/metrics", access: .anyToken, respond: status.metrics),
        ]
        let fallback = Route("/*", label: "other", access: readOrWrite, inputs: [:]) {
            throw ControllerPaths.notFound($0.path, node: service.name, controllerURL: controllerURL)
        }
        self.init(routes.map { $0.addingNodeName(service.name) }, otherwise: fallback.addingNodeName(service.name))
    }
}

extension Route {
    /// Returns this route, wrapped so that it adds the node's name to its responses and converts the service's errors
    /// to a `Problem`.
    fileprivate func addingNodeName(_ node: String) -> Route {
        let servedBy = HTTPField(name: .kvServedBy, value: node)
        return withMiddleware { request, respond in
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
