import KVClient
import KVDocuments

/// Uses `GET /health` to find the server that can handle a command. This is either the probed endpoint itself or, if
/// that endpoint is a node and the command needs the controller, the controller that the node reports.
struct EndpointProbe: Sendable {
    enum Destination: Hashable, Sendable {
        case anyServer
        case controller
        /// The named node, or the controller, which forwards requests to that node.
        case node(String)
    }

    /// How long to delay the probe result of a node that is not ready, so that a ready node is selected first. A node
    /// that is not ready is a last resort: it can still serve local reads and report its problem.
    private static let notReadyDelay = Duration.seconds(1)

    let destination: Destination
    /// Whether there is more than one endpoint. A single endpoint is probed only if the request needs a particular
    /// server, or if the URL has a path that must be checked.
    let hasAlternatives: Bool
    /// The default controller's URL; `nil` if the user gave endpoints. If it is set, every other endpoint is a guessed
    /// address, and is accepted only if it is a node of the default cluster.
    let defaultControllerURL: String?

    /// Probes an endpoint, and returns the server that should receive the requests: the endpoint itself, or the
    /// controller whose address it reports.
    func resolve(_ endpoint: Endpoint) async -> Result<Endpoint, CommandFailure> {
        guard hasAlternatives || destination != .anyServer || endpoint.hasPath else { return .success(endpoint) }
        do throws(CommandFailure) {
            return .success(try await probe(endpoint))
        } catch {
            // Omit the message for a guessed endpoint. The user did not specify it, so its failure would only be
            // confusing.
            return .failure(isGuess(endpoint) ? CommandFailure(.error, "") : error)
        }
    }

    private func isGuess(_ endpoint: Endpoint) -> Bool {
        defaultControllerURL != nil && endpoint.url != defaultControllerURL
    }

    private func probe(_ endpoint: Endpoint) async throws(CommandFailure) -> Endpoint {
        var headers = [("accept", "application/json")]
        if destination == .anyServer { headers.append((ServerHealth.probeHeader, "true")) }
        let response = try await endpoint.send(.get, "/health", headers: headers)
        let health: ServerHealth
        do throws(CommandFailure) {
            health = try endpoint.decode(ServerHealth.self, from: response)
        } catch {
            // If the URL ends in a path such as /kv, the probe has read a key named "health". With that URL, a put
            // would silently write the wrong key.
            if endpoint.hasPath, response.isFromNode, [200, 404].contains(response.status) {
                throw CommandFailure(
                    .error, "\(endpoint.url) is not the base URL of a kv server; remove the path from --url or KV_URL")
            }
            // A proxy may expose only some routes. If there is no other endpoint, use this one even though it does not
            // serve /health.
            if !hasAlternatives, response.status < 500, ProblemDocument(response.body)?.code == nil { return endpoint }
            throw endpoint.failure(response, isWrite: false)
        }
        if isGuess(endpoint), health.controller != defaultControllerURL,
            try await !isInDefaultEmbeddedCluster(endpoint, health)
        {
            throw CommandFailure(.error, "\(endpoint.url) is not a node of the default cluster")
        }
        guard let node = health.node, destination != .node(node) else {
            var server: Endpoint = endpoint
            server.lacksController = destination == .controller && health.lacksController
            return server
        }
        guard destination == .anyServer else { return try await controller(of: node, health, at: endpoint) }
        if response.status != 200 || health.isInMinority, hasAlternatives {
            await Race.sleepUnlessCancelled(Self.notReadyDelay)
        }
        return endpoint
    }

    /// Whether the endpoint is a node of the default cluster, and that cluster's controller is embedded. Such a node
    /// reports its own control port as the controller's URL.
    private func isInDefaultEmbeddedCluster(
        _ endpoint: Endpoint, _ health: ServerHealth
    ) async throws(CommandFailure) -> Bool {
        guard let url = health.controller, url == TargetOptions.defaultControlURLs[endpoint.url] else {
            return false
        }
        let controlEndpoint: Endpoint = endpoint.sibling(at: url)
        let response: ServerResponse = try await controlEndpoint.send(
            .get, "/health", headers: [("accept", "application/json"), (ServerHealth.probeHeader, "true")])
        return try controlEndpoint.decode(EmbeddedHealth.self, from: response).controllerNodes != nil
    }

    private struct EmbeddedHealth: Decodable {
        let controllerNodes: [String]?

        private enum CodingKeys: String, CodingKey { case controllerNodes = "controller_nodes" }
    }

    private func controller(
        of node: String, _ health: ServerHealth, at endpoint: Endpoint
    ) async throws(CommandFailure) -> Endpoint {
        func failure(_ cause: String, isTransient: Bool = false) -> CommandFailure {
            CommandFailure(
                .error,
                "cannot reach the controller through the node \(node) (\(endpoint.url)): \(cause). "
                    + "Check that the controller is running, and set --url to its address", isTransient: isTransient)
        }
        guard let url = health.controller else { throw failure("the node does not report its controller") }
        var controller = endpoint.sibling(at: url)
        guard controller.usesTLS || !endpoint.usesTLS else { throw failure("\(url) does not use TLS") }
        let controllerHealth: ServerHealth
        do throws(CommandFailure) {
            controllerHealth = try await controller.fetchDocument("/health", as: ServerHealth.self)
        } catch {
            throw failure(error.message, isTransient: error.isTransient)
        }
        // Behind a tunnel the address can lead to another cluster, even one with the same names and ports.
        guard controllerHealth.clusterID != nil, health.clusterID != nil else {
            throw failure(
                "either the node or \(url) has no cluster ID yet, so they cannot be matched", isTransient: true)
        }
        guard controllerHealth.clusterID == health.clusterID else { throw failure("\(url) belongs to another cluster") }
        controller.clusterID = health.clusterID
        controller.lacksController = destination == .controller && controllerHealth.lacksController
        return controller
    }
}
