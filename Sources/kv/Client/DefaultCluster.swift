import KVClient

/// Recognizes the nodes of the local cluster that has the built-in configuration. Another cluster may use their ports.
struct DefaultCluster: Sendable {
    /// Maps each node's URL to the URL of its control port after `kv init --embedded-controller`.
    private static let controlURLs: [String: String] = Dictionary(
        uniqueKeysWithValues: TargetOptions.defaultNodeURLs.enumerated().map {
            ($1, "http://127.0.0.1:\(8000 + 100 * $0)")
        })

    private struct EmbeddedHealth: Decodable {
        let controllerNodes: [String]?

        private enum CodingKeys: String, CodingKey { case controllerNodes = "controller_nodes" }
    }

    private let controller: Endpoint

    init(_ controller: Endpoint) { self.controller = controller }

    @Sendable func contains(_ address: ServerAddress, _ health: ServerHealth) async -> Bool {
        if health.controller == controller.url { return true }
        // A node with an embedded controller reports its own control port.
        guard let url = health.controller, url == Self.controlURLs[address.url] else { return false }
        let port: Endpoint = controller.sibling(at: url)
        do {
            let response: ServerResponse = try await port.send(
                .get, "/health", headers: [("accept", "application/json"), (ServerHealth.probeHeader, "true")])
            return try port.decode(EmbeddedHealth.self, from: response).controllerNodes != nil
        } catch {
            return false
        }
    }
}
