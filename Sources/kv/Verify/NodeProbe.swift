import FoundationEssentials
import KVClient
import KVDocuments
import KVProtocols

/// An HTTP client for the health and metrics of the node that `kv backend verify` runs. The waiting methods have no
/// timeout, so the caller must enforce a deadline.
struct NodeProbe: Sendable {
    static let pollInterval = Duration.milliseconds(20)

    /// The reason codes of `/health` that indicate a real fault, and that a slow machine cannot cause.
    private static let faultCodes: Set<ReasonCode> = [
        .backendCorrupt, .recordsCorrupt, .replicaQuarantined, .replicasChecking, .replicasRebuilding, .scrubUnreadable,
        .storageFailed,
    ]

    let endpoint: Endpoint

    /// Returns when the node leads all its partitions.
    func waitUntilReady() async throws {
        while true {
            do throws(CommandFailure) {
                let health = try await checkHealth()
                if health.verdict != "failed", health.partitions.leading > 0, health.partitions.leaderless == 0 {
                    return
                }
            } catch  where error.isTransient {
                // The node is not listening yet.
            }
            try await Task.sleep(for: NodeProbe.pollInterval)
        }
    }

    /// Returns when the node has flushed all buffered writes (its overlay) to the backend.
    func waitUntilFlushed() async throws {
        while true {
            try await checkHealth()
            let metrics = String(decoding: try await endpoint.request(.get, "/metrics").body, as: UTF8.self)
            let gauge = metrics.split(separator: "\n").first { $0.hasPrefix("kv_overlay_bytes") }
            guard let gauge else { throw CommandFailure(.error, "the node's metrics lack kv_overlay_bytes") }
            if gauge.hasSuffix(" 0") { return }
            try await Task.sleep(for: NodeProbe.pollInterval)
        }
    }

    /// Fetches the node's health.
    /// - Throws: if the request fails, or if the node reports corruption, a quarantine or failed storage.
    @discardableResult
    func checkHealth() async throws(CommandFailure) -> NodeHealthDocument {
        // A node that is not ready sends the same document with status 503.
        let health = try endpoint.decode(NodeHealthDocument.self, from: try await endpoint.send(.get, "/health"))
        for (code, reason) in zip(health.reasonCodes ?? [], health.reasons)
        where NodeProbe.faultCodes.contains(ReasonCode(rawValue: code)) {
            throw CommandFailure(.error, "the node reports \(code): \(reason)")
        }
        return health
    }
}
