import KVProtocols
import KVSystem
import KVReplication
import KVPeers

/// Key listing: requests pages from the leaders of the partitions that the prefix can match, and merges them.
extension Node {
    private static let retryMilliseconds: UInt64 = 20
    private static let slowRetryMilliseconds: UInt64 = 200

    public func list(_ request: ListRequest) async -> ListReply {
        if request.localOnly {
            return await core.listLocally(request) ?? .unavailable(partitionCount: settings.partitions)
        }
        return await listings.run(request) { await listAtLeaders(request) }
    }

    private func listAtLeaders(_ request: ListRequest) async -> ListReply {
        let deadline = Clocks.monotonicMilliseconds() + Self.peerRequestTimeoutMilliseconds
        var remaining = Slot.partitions(matching: request.prefix, of: settings.partitions).map {
            PartitionID(UInt16($0))
        }
        var previouslyRemaining: [PartitionID] = []
        var isAnyDiskFull = false
        var merged = LeaderPageMerge(limit: request.limit, partitionCount: settings.partitions)
        while true {
            let groups = await groupByLeader(remaining)
            remaining = groups.leaderless
            merged.uncommitted = []
            var unavailablePartitions: [(NodeID, PartitionID)] = []
            // Near the deadline, a leader that does not reply stays in the cache of leaders, because it may simply have
            // had too little time.
            let isNearDeadline: Bool =
                Clocks.monotonicMilliseconds() + Self.peerRequestTimeoutMilliseconds / 2 > deadline
            for (node, partitions, reply) in await requestPages(groups.led, request, deadline: deadline) {
                guard case .list(let entries, let resumeAfter, let unavailable)? = reply else {
                    if !isNearDeadline { core.enqueue(.invalidateLeader(node, partitions)) }
                    remaining += partitions
                    continue
                }
                merged.add(entries, resumeAfter: resumeAfter, except: Set(unavailable))
                unavailablePartitions += unavailable.map { (node, $0) }
                remaining += unavailable
            }
            remaining.sort()
            let now = Clocks.monotonicMilliseconds()
            if remaining.isEmpty { return merged.reply(incomplete: []) }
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
        if isAnyDiskFull, request.acceptsUncommitted { merged.add(merged.uncommitted, resumeAfter: nil, except: []) }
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

    private func groupByLeader(
        _ partitions: [PartitionID]
    ) async -> (led: [(NodeID, [PartitionID])], leaderless: [PartitionID]) {
        guard let leaders = await core.perform({ partitions.map($0.operations.leader) }) else {
            return ([], partitions)
        }
        var groups: [NodeID: [PartitionID]] = [:]
        var leaderless: [PartitionID] = []
        for (partition, leader) in zip(partitions, leaders) {
            if let leader {
                groups[leader, default: []].append(partition)
            } else {
                leaderless.append(partition)
            }
        }
        return (groups.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }, leaderless)
    }

    private func requestPages(
        _ groups: [(NodeID, [PartitionID])], _ request: ListRequest, deadline: UInt64
    ) async -> [(NodeID, [PartitionID], PeerReply?)] {
        await withTaskGroup(of: (NodeID, [PartitionID], PeerReply?).self) { tasks in
            for (node, partitions) in groups {
                tasks.addTask {
                    let peerRequest = PeerRequest.list(
                        partitions, prefix: request.prefix, after: request.after, limit: UInt32(request.limit),
                        values: request.values)
                    return (node, partitions, await self.core.sendRequest(node, peerRequest, deadline: deadline))
                }
            }
            return await tasks.reduce(into: []) { $0.append($1) }
        }
    }
}

/// Merges the leaders' pages, each in ascending order, and truncates the result at the limits.
private struct LeaderPageMerge {
    let limit: Int
    let partitionCount: Int
    /// The entries that leaders returned for partitions that they reported as unavailable. These entries may be
    /// uncommitted, so `add` keeps them out of the merged page.
    var uncommitted: [KeyRecord] = []
    private var entries: [KeyRecord] = []
    /// The key up to which all pages are complete; `nil` if no page ended early.
    private var completeUpTo: Key?

    init(limit: Int, partitionCount: Int) {
        self.limit = limit
        self.partitionCount = partitionCount
    }

    /// Adds a leader's page. `end` is the key up to which the leader examined all keys; `nil` if no keys follow.
    mutating func add(_ page: [KeyRecord], resumeAfter end: Key?, except unavailable: Set<PartitionID>) {
        if let end { completeUpTo = min(completeUpTo ?? end, end) }
        guard !unavailable.isEmpty else { return entries += page }
        for entry in page {
            if unavailable.contains(entry.key.partition(of: partitionCount)) {
                uncommitted.append(entry)
            } else {
                entries.append(entry)
            }
        }
    }

    func reply(incomplete: [PartitionID]) -> ListReply {
        var sorted = entries.sorted { $0.key < $1.key }
        var end = completeUpTo
        if let completeUpTo { sorted = Array(sorted.prefix { $0.key <= completeUpTo }) }
        let fittingCount = PageLimits.fittingCount(sorted.prefix(limit).lazy.map { $0.record.value?.count ?? 0 })
        if fittingCount < sorted.count {
            sorted = Array(sorted.prefix(fittingCount))
            end = sorted.last?.key
        }
        return ListReply(
            entries: sorted.map { ListReply.Entry(key: $0.key, record: $0.record) }, resumeAfter: end,
            incomplete: incomplete)
    }
}
