import KVClient
import KVDocuments
import KVSystem

/// Contacts the nodes that a recovery would drop. The node that made the plan cannot tell their failure from its own
/// isolation, but the operator's machine may reach both sides.
enum ServingNodes {
    private struct Sighting {
        let name: String
        let url: String
        let evidence: String
    }

    private static let timeout = Duration.seconds(3)

    /// Returns the error that prevents the plan if any such node responds; otherwise `nil`.
    /// - Parameter server: the endpoint that made the plan.
    static func objection(to plan: RecoveryDocument, from server: Endpoint, _ target: TargetOptions) async
        -> CommandFailure?
    {
        let dropped: [RecoveryDocument.Node] = plan.nodes.filter { node in
            guard plan.nodesToStop.contains(node.name) else { return node.state == .silent && !plan.incomplete.isEmpty }
            return [.silent, .excluded].contains(node.state)
        }.filter { $0.failed != true }
        guard !dropped.isEmpty, plan.needed || !plan.incomplete.isEmpty else { return nil }
        var nodesByURL: [String: RecoveryDocument.Node] = [:]
        for node in dropped {
            if let address = node.address { nodesByURL["\(server.usesTLS ? "https" : "http")://\(address)"] = node }
        }
        let sightings: [Sighting] = await withTaskGroup(of: Sighting?.self) { [nodesByURL] group in
            for url in Set(nodesByURL.keys).union(target.urls ?? []) {
                let endpoint: Endpoint = server.sibling(at: url).replacingTimeout(with: timeout)
                group.addTask { await probe(endpoint, expecting: nodesByURL[url], among: dropped) }
            }
            var sightings: [Sighting] = []
            for await case let sighting? in group { sightings.append(sighting) }
            return sightings.sorted { ($0.name, $0.url) < ($1.name, $1.url) }
        }
        guard let first = sightings.first else { return nil }
        let evidence: [String] = sightings.map { "\($0.name) at \($0.url) (\($0.evidence))" }
        return CommandFailure(
            .error,
            Terminal.printable(
                "this recovery could split the cluster, because it drops nodes that still respond: "
                    + "\(evidence.joined(separator: ", ")). Nothing was changed. Repair the network, and check with "
                    + "`kv status --url \(first.url)`. Only to give up their data, stop them and retry"))
    }

    /// Returns the sign that one of the `dropped` nodes may be running at the endpoint, if there is any.
    /// - Parameter expected: the node that advertises this address; `nil` for an address that the user gave.
    private static func probe(
        _ endpoint: Endpoint, expecting expected: RecoveryDocument.Node?, among dropped: [RecoveryDocument.Node]
    ) async -> Sighting? {
        func unidentified(_ evidence: String) -> Sighting {
            Sighting(name: expected?.name ?? "an unidentified server", url: endpoint.url, evidence: evidence)
        }
        let response: ServerResponse
        do throws(CommandFailure) {
            response = try await endpoint.send(.get, "/health", headers: [(ServerHealth.probeHeader, "true")])
        } catch {
            // No response is the expected result. But a certificate error, for example, comes from a running process.
            return error.isTransient ? nil : unidentified(error.message)
        }
        let status: String = "status \(response.status)"
        if let health = try? endpoint.decode(NodeHealthDocument.self, from: response) {
            // The plan already knows of a process without data, which has nothing to lose and rejoins automatically.
            guard let node = dropped.first(where: { $0.name == health.node }), node.empty != true || health.mapEpoch > 0
            else { return nil }
            return Sighting(name: node.name, url: endpoint.url, evidence: status)
        }
        // A process without data cannot verify the cluster's tokens either.
        if let expected { return expected.empty == true ? nil : unidentified(status) }
        if [401, 403].contains(response.status) { return unidentified(status) }
        guard response.status == 200, let active = (try? endpoint.decode(HealthDocument.self, from: response))?.active,
            dropped.contains(where: { $0.name == active })
        else { return nil }
        return Sighting(name: active, url: endpoint.url, evidence: "it runs the controller")
    }
}
