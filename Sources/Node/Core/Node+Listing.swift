import KVProtocols
import KVSystem
import KVReplication
import KVPeers

/// Key listing: requests pages from the leaders of the partitions that the prefix can match, and merges them.
extension Node: KeyCounter {
    private static let retryMilliseconds: UInt64 = 20
    private static let slowRetryMilliseconds: UInt64 = 200

    package var partitionCount: Int { settings.partitions }

    public func list(_ request: ListRequest) async -> ListReply {
        if request.localOnly {
            return await core.listLocally(request) ?? .unavailable(partitionCount: settings.partitions)
        }
        return await listings.run(request) {
            await listAtLeaders(request, deadline: Clocks.monotonicMilliseconds() + Self.peerRequestTimeoutMilliseconds)
        }
    }

    private func listAtLeaders(_ request: ListRequest, deadline: UInt64) async -> ListReply {
        var remaining: [PartitionID] = request.partitions(of: settings.partitions)
        var previouslyRemaining: [PartitionID] = []
        var isAnyDiskFull = false
        var merged = LeaderPageMerge(request, partitionCount: settings.partitions)
        while true {
            merged.uncommitted = []
            var unavailablePartitions: [(NodeID, PartitionID)] = []
            // Near the deadline, a leader that does not reply stays in the cache of leaders, because it may simply have
            // had too little time.
            let isNearDeadline: Bool =
                Clocks.monotonicMilliseconds() + Self.peerRequestTimeoutMilliseconds / 2 > deadline
            for page in await requestPages(of: exchange(&remaining, with: []), request, deadline: deadline) {
                guard let node = page.leader, let unavailable = merged.add(page) else {
                    if !isNearDeadline, let node = page.leader {
                        core.enqueue(.invalidateLeader(node, page.partitions))
                    }
                    remaining += page.partitions
                    continue
                }
                unavailablePartitions += unavailable.map { (node, $0) }
                remaining += unavailable
            }
            if remaining.isEmpty { return merged.reply(incomplete: []) }
            if merged.mayLackGroups {
                var ungrouped: ListRequest = request
                ungrouped.trimming.delimiter = []
                let retryDeadline: UInt64 = Clocks.monotonicMilliseconds() + Self.peerRequestTimeoutMilliseconds / 2
                return await listAtLeaders(ungrouped, deadline: max(deadline, retryDeadline))
            }
            remaining.sort()
            let now = Clocks.monotonicMilliseconds()
            isAnyDiskFull = await core.perform { $0.disk.isAnyDiskFull } ?? false
            if now >= deadline || Task.isCancelled { break }
            await invalidateStaleLeaders(
                unavailablePartitions, deadline: min(deadline, now + Self.slowRetryMilliseconds))
            if isAnyDiskFull, request.acceptsUncommitted { break }
            // Retry soon, because an election or a failed read barrier makes a partition unavailable only briefly. If
            // the same partitions are missing again, retry less often: they probably have a corrupt record, which
            // further page requests do not repair.
            let delay = remaining == previouslyRemaining ? Self.slowRetryMilliseconds : Self.retryMilliseconds
            previouslyRemaining = remaining
            do { try await Task.sleep(for: .milliseconds(min(delay, deadline - now))) } catch { break }
        }
        if isAnyDiskFull, request.acceptsUncommitted { merged.acceptUncommitted() }
        if !isAnyDiskFull, !Task.isCancelled {
            recordListingFailure(in: remaining, begunAt: deadline - Self.peerRequestTimeoutMilliseconds)
        }
        var reply = merged.reply(incomplete: remaining)
        reply.isBlockedBySpace = isAnyDiskFull
        return reply
    }

    private func recordListingFailure(in partitions: [PartitionID], begunAt: UInt64) {
        core.run { core in
            guard let operations = core?.operations else { return }
            for partition in partitions {
                operations.outcomeMonitor.recordListingFailure(
                    in: partition, leader: operations.leader(of: partition), begunAt: begunAt)
            }
        }
    }

    /// Invalidates the cached leaders that turn out to be followers. A partition is missing from a page if the queried
    /// node is not its leader, one of its records is corrupt, or its writes are stalled. The page does not give the
    /// reason, so this method queries the node. If the node is the leader, it stays cached, because no other node could
    /// list the partition's keys.
    private func invalidateStaleLeaders(_ unavailablePartitions: [(NodeID, PartitionID)], deadline: UInt64) async {
        await withTaskGroup(of: Void.self) { tasks in
            for (node, partition) in unavailablePartitions {
                tasks.addTask {
                    // Any key will do: the reply shows whether the node is the leader.
                    let peerRequest = PeerRequest.replica(partition, Key(unchecked: [UInt8(ascii: "k")]))
                    let reply = await self.core.sendRequest(node, peerRequest, deadline: deadline)
                    if Self.isFromFollower(reply) { self.core.enqueue(.invalidateLeader(node, [partition])) }
                }
            }
        }
    }

    /// Whether the reply comes from a follower. A missing reply does not count, because the node may just be too busy.
    private static func isFromFollower(_ reply: PeerReply?) -> Bool {
        guard case .replica(let result)? = reply else { return false }
        return switch result {
        case .holds(_, let isLeader), .missing(let isLeader), .corruptRecord(let isLeader): !isLeader
        }
    }

    private func requestPages(
        of partitions: [PartitionID], _ request: ListRequest, deadline: UInt64
    ) async -> [LeaderReply] {
        await withCheckedContinuation { continuation in
            core.run { core in
                guard let core else {
                    return continuation.resume(returning: [LeaderReply(leader: nil, partitions: partitions)])
                }
                let page: ([PartitionID]) -> PeerRequest = {
                    .list(
                        $0, prefix: request.prefix, after: request.after, limit: UInt32(request.limit),
                        values: request.values, request.trimming)
                }
                core.peerRequests.sendToLeaders(of: partitions, deadline: deadline, page) {
                    continuation.resume(returning: $0)
                }
            }
        }
    }
}
