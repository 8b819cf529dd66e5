#if Redis
import KVRedisCommands

/// Rejects Redis servers from which an import would get only a part of a Redis Cluster, or change the meaning of keys.
enum RedisSourceCheck {
    /// One line of `CLUSTER NODES`.
    private struct ClusterNode {
        let id: Substring
        let address: String
        let isSelf: Bool
        let slots: [Substring]

        init?(_ line: Substring) {
            let fields: [Substring] = line.split(separator: " ")
            guard fields.count >= 8 else { return nil }
            let hostAndPort: Substring = fields[1].prefix { $0 != "@" }
            guard let colon = hostAndPort.lastIndex(of: ":") else { return nil }
            let host: Substring = hostAndPort[..<colon]
            id = fields[0]
            address = (host.contains(":") ? "[\(host)]" : String(host)) + hostAndPort[colon...]
            isSelf = fields[2].split(separator: ",").contains("myself")
            slots = Array(fields[8...])
        }
    }

    /// The lines of `INFO`; `nil` if the server rejects that command.
    static func info(of source: RedisConnection) async throws -> [Substring]? {
        try await lines(RedisCommand("INFO"), source)
    }

    /// Requires one server that is not in a Redis Cluster, or exactly the masters of one cluster.
    /// - Returns: the slots of each server, with which a later call shows whether any have moved.
    static func requireWhole(_ sources: [RedisConnection]) async throws -> [[Substring]] {
        var views: [[ClusterNode]] = []
        for source in sources { views.append(try await clusterNodes(of: source)) }
        guard let nodes = views.first, !nodes.isEmpty else {
            guard sources.count > 1 else { return [] }
            throw TransferError(
                .error, "several sources must be the masters of one Redis Cluster; import other servers one by one")
        }
        let masters: [ClusterNode] = nodes.filter { !$0.slots.isEmpty }
        let given: [ClusterNode] = views.compactMap { $0.first(where: \.isSelf) }
        guard sources.count == masters.count, Set(given.map(\.id)) == Set(masters.map(\.id)) else {
            let scheme: String = sources[0].url.usesTLS ? "rediss" : "redis"
            let urls: [String] = masters.map { $0.isSelf ? "\(sources[0].url)" : "\(scheme)://\($0.address)" }
            throw TransferError(
                .error,
                "\(sources[0].url) is a node of a Redis Cluster, whose keys are spread over its masters. Import "
                    + "exactly these sources in one command, with any password in the first: "
                    + "`\(urls.sorted().joined(separator: " "))`")
        }
        guard !given.contains(where: { $0.slots.contains { $0.hasPrefix("[") } }) else {
            throw TransferError(
                .error, "the Redis Cluster is moving slots, so keys could be missed; let the resharding finish")
        }
        return given.map(\.slots)
    }

    /// Rejects databases with hash fields that have their own TTL, because those fields would never expire.
    static func requireNoFieldTTLs(_ info: [Substring], in databases: [Int], of source: RedisConnection) throws {
        for database in databases {
            let counts = info.first { $0.hasPrefix("db\(database):") }?.split(separator: ",") ?? []
            // Redis uses the first name, and Valkey the second.
            let hasFieldTTLs: Bool = counts.contains { count in
                (count.hasPrefix("subexpiry=") || count.hasPrefix("keys_with_volatile_items="))
                    && !count.hasSuffix("=0")
            }
            guard hasFieldTTLs else { continue }
            throw TransferError(
                .error,
                "database \(database) of \(source.url) has hash fields with a TTL, which the cluster cannot store. "
                    + "Delete those fields, or remove their TTLs with HPERSIST")
        }
    }

    /// Returns an empty array if the server is not in a Redis Cluster.
    private static func clusterNodes(of source: RedisConnection) async throws -> [ClusterNode] {
        // A proxy that serves all keys may still support CLUSTER, so INFO decides if it is allowed.
        let isInCluster: Bool? = try await info(of: source)?.contains("cluster_enabled:1")
        guard isInCluster != false else { return [] }
        let nodes = try await lines(RedisCommand("CLUSTER", Bytes("NODES")), source)?.compactMap(ClusterNode.init) ?? []
        guard isInCluster == true, nodes.isEmpty else { return nodes }
        throw TransferError(
            .error, "\(source.url) is a node of a Redis Cluster, but does not list its masters; allow CLUSTER NODES")
    }

    private static func lines(_ command: RedisCommand, _ source: RedisConnection) async throws -> [Substring]? {
        let reply: Reply = try await source.call(command)
        return reply.errorCode == nil ? try reply.bytes().text.split(whereSeparator: \.isNewline) : nil
    }
}
#endif
