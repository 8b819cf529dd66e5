import KVClient
import KVDocuments

/// Contacts the nodes that a recovery would drop. The node that made the plan cannot tell their failure from its own
/// isolation, but the operator's machine may reach both sides.
enum ServingNodes {
    private static let timeout = Duration.seconds(3)

    /// Returns the error that prevents the plan if any such node still serves; otherwise `nil`.
    /// - Parameter server: the endpoint that made the plan.
    static func objection(to plan: RecoveryDocument, from server: Endpoint, _ target: TargetOptions) async
        -> CommandFailure?
    {
        let dropped: [RecoveryDocument.Node] = plan.nodes.filter { node in
            guard plan.nodesToStop.contains(node.name) else { return node.state == .silent && !plan.incomplete.isEmpty }
            return [.silent, .excluded].contains(node.state)
        }.filter { $0.failed != true }
        guard !dropped.isEmpty, plan.needed || !plan.incomplete.isEmpty else { return nil }
        let advertised: [String] = dropped.compactMap(\.address).map { "\(server.usesTLS ? "https" : "http")://\($0)" }
        let urlsByName: [String: String] = await withTaskGroup(of: (String?, String).self) { group in
            for url in Set(advertised + (target.urls ?? [])) {
                group.addTask { (await servingNode(at: server.sibling(at: url).replacingTimeout(with: timeout)), url) }
            }
            var urlsByName: [String: String] = [:]
            for await case (let name?, let url) in group where dropped.contains(where: { $0.name == name }) {
                urlsByName[name] = url
            }
            return urlsByName
        }
        guard let first = urlsByName.min(by: { $0.key < $1.key }) else { return nil }
        return CommandFailure(
            .error,
            "this recovery would split the cluster, because it drops nodes that are still serving: "
                + "\(urlsByName.keys.sorted().joined(separator: ", ")). Nothing was changed. Repair the network, and "
                + "check with `kv status --url \(first.value)`. Only to give up their data, stop them and retry")
    }

    /// The name of the node at the endpoint, if it is ready and has a partition with a leader, or runs the controller.
    private static func servingNode(at endpoint: Endpoint) async -> String? {
        let response: ServerResponse
        do throws(CommandFailure) {
            response = try await endpoint.send(.get, "/health", headers: [(ServerHealth.probeHeader, "true")])
        } catch {
            // No response is the expected result. But a certificate error, for example, comes from a running process.
            if !error.isTransient {
                Output.note("warning: cannot check that \(endpoint.url) is stopped: \(error.message)")
            }
            return nil
        }
        guard response.status == 200 else { return nil }
        guard let node = try? endpoint.decode(NodeHealthDocument.self, from: response) else {
            return (try? endpoint.decode(HealthDocument.self, from: response))?.active
        }
        return node.partitions.leaderless < node.partitions.replicas ? node.node : nil
    }
}
