import KVClient
import KVDocuments
import KVServer

/// Queries each of a command's endpoints for the health that the node reports about itself. Used when no controller
/// responds.
enum NodeSelfReports {
    /// Returns the lines to print; empty if no node responds within a second.
    static func lines(for target: TargetOptions) async -> [String] {
        let reports: [NodeHealthDocument] = await withTaskGroup(of: NodeHealthDocument?.self) { group in
            for endpoint in target.endpoints {
                // The caller's error already covers the endpoints that do not respond.
                group.addTask {
                    let response: ServerResponse? = try? await endpoint.replacingTimeout(with: .seconds(1)).send(
                        .get, "/health")
                    return response.flatMap { try? endpoint.decode(NodeHealthDocument.self, from: $0) }
                }
            }
            return await group.reduce(into: []) { if let report = $1 { $0.append(report) } }
        }
        // If no URL was specified, the endpoints use the default local ports, where nodes of another cluster may be
        // listening. In that case, keep only the nodes whose controller has the default URL.
        let lines: [String] = reports.filter { target.urls != nil || $0.controller == TargetOptions.defaultURL }.map {
            let summary: String =
                "  \($0.node): \($0.verdict), connected to \($0.peers.connected) of \($0.peers.total) peers"
            return Terminal.printable(Output.joinSentences([summary] + $0.reasons))
        }
        return lines.isEmpty ? [] : ["the nodes' own views, which are partial:"] + lines.sorted()
    }
}
