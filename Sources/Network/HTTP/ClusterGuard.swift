internal import HTTPTypes
internal import Synchronization

/// Rejects requests whose `KV-Cluster-ID` names another cluster. Behind a tunnel or NAT, an address from one cluster's
/// map can lead to a different cluster.
final class ClusterGuard: Sendable {
    private let lookUpClusterID: @Sendable () async -> String?
    /// This server's cluster ID from the last lookup, or 0 before the first successful lookup.
    private let cachedClusterID = Atomic<UInt64>(0)

    /// - Parameter lookUpClusterID: returns this server's cluster ID in decimal, or `nil` while the server has no
    ///   cluster map.
    init(_ lookUpClusterID: @escaping @Sendable () async -> String? = { nil }) {
        self.lookUpClusterID = lookUpClusterID
    }

    /// Whether `id` is the cached cluster ID. Costs one atomic load. If this returns `false`, call `check`.
    func matchesCachedID(_ id: UInt64) -> Bool { id != 0 && id == cachedClusterID.load(ordering: .relaxed) }

    /// Checks the value of a `KV-Cluster-ID` header.
    /// - Throws: 400 for a malformed ID, 421 for another cluster's ID, and 503 while this server has no cluster ID.
    func check(_ field: String?) async throws(Problem) {
        guard let field else { return }
        guard let requestedID = Self.parse(field.utf8) else {
            throw Problem(
                .badRequest, "bad_parameter", "KV-Cluster-ID is invalid; use the cluster_id from /map or /health",
                outcome: .notApplied)
        }
        if matchesCachedID(requestedID) { return }
        guard let text = await lookUpClusterID(), let serverID = Self.parse(text.utf8) else {
            throw .serviceUnavailable("no_map", "cannot check KV-Cluster-ID without a cluster map; use another server")
        }
        cachedClusterID.store(serverID, ordering: .relaxed)
        guard serverID == requestedID else {
            throw Problem(
                .misdirectedRequest, "wrong_cluster",
                "this server does not belong to the cluster \(requestedID); check tunnels and port mappings",
                outcome: .notApplied)
        }
    }

    /// Parses a decimal number that fits in 64 bits.
    static func parse(_ digits: some Collection<UInt8>) -> UInt64? {
        var id: UInt64 = 0
        for byte in digits {
            let digit = UInt64(byte &- UInt8(ascii: "0"))
            guard digit < 10, id <= (UInt64.max - digit) / 10 else { return nil }
            id = id * 10 + digit
        }
        return digits.isEmpty ? nil : id
    }
}
