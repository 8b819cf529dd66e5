package import KVLimits
internal import KVNode
package import KVOperations
package import KVProtocols
package import KVSecurity

/// Checks permissions and limits for the requests of `kv snapshot`. Thread-safe.
package final class BackupService: Sendable {
    /// The allowed version floors. A floor is a lower bound for the first component of future versions, the ballot
    /// counter. The maximum is far below the protocol's limit, so that elections and recoveries can still raise the
    /// counter.
    package static let versionFloorRange = 1...(1 << 61)
    /// The highest floor that needs no admin permission. A higher floor brings the ballot counter close to or beyond
    /// 2^53, above which a `Double` loses precision. That cannot be undone, because versions never decrease.
    private static let highestUnprivilegedFloor = 1 << 52

    private let node: any NodeService
    private let rules: RequestRules
    private let pageReads = ReadQueue(concurrency: 16)

    init(node: any NodeService, rules: RequestRules) {
        self.node = node
        self.rules = rules
    }

    package func clusterMap() async throws(ServiceError) -> ClusterMap {
        if let map = await node.clusterMap() { return map }
        throw ServiceError(.noMap, "\(node.name) has not received the cluster map yet; retry later")
    }

    /// Whether the grant allows setting a version floor. A floor affects all keys, so it needs write permission for all
    /// keys.
    package func mayRaiseVersions(_ grant: Grant) -> Bool { grant.rights >= .write && grant.prefix.isEmpty }

    /// The next page of a point-in-time scan. Temporary conditions, which the client can retry, are thrown as errors.
    package func page(
        of partition: Int, _ request: BackupRequest, as grant: Grant, lease: MemoryLease
    ) async throws(ServiceError) -> BackupReply {
        try rules.authorize(request.prefix, isPrefix: true, grant)
        if request.pass != nil { try await requireCuts() }
        let id = try await validatedPartition(partition)
        try await pageReads.enter(as: grant)
        defer { pageReads.leave(as: grant) }
        let reply = await read(id, request, as: grant)
        switch reply.state {
        case .notLeader:
            throw ServiceError(
                .noPartition,
                "partition \(partition) is unavailable: it has no reachable leader, because too many of its replicas "
                    + "are down or an election is in progress; retry later")
        case .waiting:
            throw ServiceError(
                .noPartition,
                "partition \(partition) is unavailable: its leader lacks a quorum or is repairing it; retry later")
        case .busy:
            throw ServiceError(
                .overloaded, "the leader of partition \(partition) is running too many backups; retry later")
        case .scanning, .scanned, .complete, .lost, .overflowed:
            guard lease.reserveMore(reply.records.reduce(0) { $0 + BackupReply.cost(of: $1) }) else {
                throw .responseBudgetExhausted
            }
            return reply
        }
    }

    /// Takes a cut for a backup from one moment.
    package func cut(_ id: BackupID, as grant: Grant) async throws(ServiceError) -> BackupCutResult {
        try rules.authorize(id.prefix, isPrefix: true, grant)
        try await requireCuts()
        try await pageReads.enter(as: grant)
        defer { pageReads.leave(as: grant) }
        return await node.cutBackup(id)
    }

    /// Keeps the scans of a backup alive, or ends them. Returns the partitions that the client should download now.
    package func poll(_ id: BackupID, ends: Bool, as grant: Grant) async throws(ServiceError) -> [PartitionID] {
        try rules.authorize(id.prefix, isPrefix: true, grant)
        try await requireCuts()
        return await node.pollBackup(id, ends: ends)
    }

    /// The error is temporary, because the client may have learned of a new level from another node.
    private func requireCuts() async throws(ServiceError) {
        if try await clusterMap().level >= ClusterLevel.cuts { return }
        throw ServiceError(.noMap, "a backup from one moment needs cluster level 12; finalize the upgrade")
    }

    private func read(_ partition: PartitionID, _ request: BackupRequest, as grant: Grant) async -> BackupReply {
        // A start cursor begins a new scan and sets its priority, so only this service may create one, never the
        // client.
        guard request.cursor?.isStart != true else { return BackupReply(.lost) }
        var request = request
        if request.cursor == nil {
            request.cursor = grant.rights >= .write ? .startForWriter : .startForReader(token: grant.name)
        }
        return await node.backUp(partition, request)
    }

    /// Makes the first component of the partition's future versions at least `counter`. Idempotent.
    package func raiseVersions(in partition: Int, to counter: Int, as grant: Grant) async throws(ServiceError) {
        try rules.authorize([], isPrefix: true, isWrite: true, grant)
        guard Self.versionFloorRange.contains(counter) else {
            throw ServiceError(.badParameter, "the floor must be from 1 to 2^61")
        }
        guard counter <= Self.highestUnprivilegedFloor || grant.rights == .admin else {
            throw ServiceError(.forbidden, "permission denied: raising versions above 2^52 requires admin permission")
        }
        let id = try await validatedPartition(partition)
        if await node.raiseVersions(in: id, to: UInt64(counter)) { return }
        throw ServiceError(.noPartition, "partition \(partition) has no write quorum or no disk space; retry later")
    }

    private func validatedPartition(_ partition: Int) async throws(ServiceError) -> PartitionID {
        let map = try await clusterMap()
        guard map.partitions.indices.contains(partition) else {
            throw ServiceError(.badParameter, "the partition must be from 0 to \(map.partitions.count - 1)")
        }
        return PartitionID(UInt16(partition))
    }
}
