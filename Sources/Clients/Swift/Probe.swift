internal import KVDocuments

/// Finds out which server is at an address and whether it can serve, using only requests without side effects.
struct Probe: Sendable {
    let address: ServerAddress
    /// The cluster ID that the server must confirm. Set if the client discovered the address, instead of being
    /// configured with it.
    let requiredClusterID: String?
    let fetchesMap: Bool
    let checksHealth: Bool

    /// Runs the probe, and records the result in the client's routing state.
    func run(for connection: HTTPConnection) async {
        defer { connection.routing.probeWaiters.wakeAll() }
        do throws(StoreError) {
            let isController = fetchesMap ? try await identifyServer(connection) : false
            if checksHealth, !isController { try await checkHealth(connection) }
            connection.routing.update { $0.recordProbe(address, nil, .now) }
        } catch {
            connection.routing.update { $0.recordProbe(address, error, .now) }
        }
    }

    /// Requests the cluster map, which only a controller serves. Updates the routing state with the map or, if the
    /// server is a node, with the node's name.
    /// - Returns: whether the server is a controller.
    private func identifyServer(_ connection: HTTPConnection) async throws(StoreError) -> Bool {
        let reply = try await get("/map", connection)
        if reply.response.status >= 400 {
            let error = reply.failure()
            guard error.code == "unknown_path", reply.response.isFromNode else { throw error }
            connection.routing.update { $0.topology.record(node: reply.response.header("kv-served-by"), at: address) }
            return false
        }
        let map = try reply.document(MapDocument.self)
        guard
            connection.routing.update({ $0.topology.adoptMap(map, from: address, access: connection.transport.access) })
        else {
            throw reply.notFromKVServerError()
        }
        return true
    }

    private func checkHealth(_ connection: HTTPConnection) async throws(StoreError) {
        let reply = try await get("/health", connection)
        let health = ServerHealth(reply.response.body)
        // A proxy can drop the request's header with the cluster ID, so the response must confirm the ID.
        if let requiredClusterID, health?.clusterID != requiredClusterID {
            throw StoreError(.unavailable, "\(address) did not confirm the cluster ID", code: Reply.wrongClusterCode)
        }
        guard let health else {
            // Accept a response below 500 that is not a health report, because a proxy may not expose `/health`.
            if reply.response.status < 500 { return }
            throw reply.failure()
        }
        guard reply.response.status == 200, !health.isInMinority else {
            throw StoreError(.unavailable, "\(address) is not ready or has lost its peers", code: "not_ready")
        }
    }

    private func get(_ path: String, _ connection: HTTPConnection) async throws(StoreError) -> Reply {
        do throws(TransportFailure) {
            let response = try await connection.transport.send(
                .get, path, to: address,
                headers: Transport.headers(clusterID: requiredClusterID) + [(ServerHealth.probeHeader, "true")],
                within: min(max(.seconds(2), connection.timeout / 3), .seconds(10)))
            return Reply(response: response, address: address, isWrite: false)
        } catch {
            throw StoreError(error, from: address, isWrite: false)
        }
    }
}
