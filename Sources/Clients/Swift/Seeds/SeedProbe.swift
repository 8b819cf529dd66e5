internal import KVDocuments

/// Uses `GET /health` to find the server that a seed leads to. This is the seed itself or, if the seed is a node and
/// the requests need the controller, the controller that the node reports.
struct SeedProbe: Sendable {
    let seeds: SeedRouter
    let transport: Transport
    let timeout: Duration

    private var destination: SeedPolicy.Destination { seeds.policy.destination }
    private var hasAlternatives: Bool { seeds.addresses.count > 1 }

    /// A single seed is probed only if the requests need a particular server, or if its URL has a path to check.
    func run(_ index: Int) async -> Result<SeedServer, StoreError> {
        let seed = SeedServer(index: index, address: seeds.addresses[index])
        guard hasAlternatives || destination != .anyServer || seed.address.hasPath else { return .success(seed) }
        do { return .success(try await resolve(seed)) } catch { return .failure(error) }
    }

    private func resolve(_ seed: SeedServer) async throws(StoreError) -> SeedServer {
        let address: ServerAddress = seed.address
        let response: ServerResponse = try await requestHealth(address)
        guard let health = ServerHealth(response.body) else {
            // If the URL ends in a path such as /kv, the probe has read a key named "health". With that URL, a put
            // would silently write the wrong key.
            if address.hasPath, response.isFromNode, [200, 404].contains(response.status) {
                throw await unusable(address, "\(address) is not the base URL of a kv server; remove its path")
            }
            // A proxy may expose only some routes. If there is no other seed, use this one even though it does not
            // serve /health.
            if !hasAlternatives, response.status < 500, ProblemDocument(response.body)?.code == nil { return seed }
            throw await FailedAttempt(address, .response(response)).error(seeds.policy)
        }
        if seeds.isGuess(seed.index), await seeds.policy.acceptsGuess?(address, health) != true {
            throw StoreError(.notThisStore, "\(address) belongs to another cluster")
        }
        var server: SeedServer = seed
        switch health.node {
        case nil: server.isLastResort = destination == .controller && health.lacksController
        case destination.node: break
        case _ where destination == .anyServer: server.isLastResort = response.status != 200 || health.isInMinority
        case let node?:
            do { return try await controller(of: seed, health) } catch {
                throw await unusable(
                    address,
                    "cannot reach the controller through the node \(node) (\(address)): \(error.message). Check that "
                        + "the controller is running, and use its address", isTransient: error.isTransient)
            }
        }
        return server
    }

    private func controller(of node: SeedServer, _ health: ServerHealth) async throws(StoreError) -> SeedServer {
        guard let url = health.controller else { throw StoreError(.invalid, "the node does not report its controller") }
        let address = try ServerAddress(url)
        guard address.isEncrypted || !node.address.isEncrypted else {
            throw StoreError(.invalid, "\(url) does not use TLS")
        }
        guard transport.access.canSendTokenSafely(to: address) else {
            throw StoreError(.invalid, "cannot send the token to \(url) in clear text")
        }
        let response: ServerResponse = try await requestHealth(address)
        guard response.status < 300, let controllerHealth = ServerHealth(response.body) else {
            throw await FailedAttempt(address, .response(response)).error(seeds.policy)
        }
        // Behind a tunnel the address can lead to another cluster, even one with the same names and ports.
        guard controllerHealth.clusterID != nil, health.clusterID != nil else {
            throw StoreError(.unavailable, "either the node or \(url) has no cluster ID yet, so they cannot be matched")
        }
        guard controllerHealth.clusterID == health.clusterID else {
            throw StoreError(.invalid, "\(url) belongs to another cluster")
        }
        return SeedServer(
            index: node.index, address: address, clusterID: health.clusterID,
            isLastResort: destination == .controller && controllerHealth.lacksController)
    }

    private func requestHealth(_ address: ServerAddress) async throws(StoreError) -> ServerResponse {
        var headers = [("accept", Reply.jsonMediaType)]
        if destination == .anyServer { headers.append((ServerHealth.probeHeader, "true")) }
        do { return try await transport.send(.get, "/health", to: address, headers: headers, within: timeout) } catch {
            throw await FailedAttempt(address, .noResponse(error)).error(seeds.policy)
        }
    }

    private func unusable(_ address: ServerAddress, _ message: String, isTransient: Bool = false) async -> StoreError {
        await FailedAttempt(address, .unusable(message, isTransient: isTransient)).error(seeds.policy)
    }
}

extension ServerAddress {
    /// Whether the URL has a path, as it may behind a reverse proxy.
    var hasPath: Bool { url.count { $0 == "/" } > 2 }
}
