import KVProtocols
import KVSystem
import KVReplication
import KVPeers

/// Key listing: requests pages from the leaders of all partitions, and merges them.
extension Node {
    private static let retryMilliseconds: UInt64 = 20
    private static let slowRetryMilliseconds: UInt64 = 200

    public func list(_ request: ListRequest) async -> ListReply {
        if request.localOnly {
            return await core.listLocally(request) ?? .nothing(of: settings.partitions)
        }
        return await listings.run(request) { await listAtLeaders(request) }
    }

    private func listAtLeaders(_ request: ListRequest) async -> ListReply {
        let deadline = Clocks.monotonicMilliseconds() + Self.peerRequestMilliseconds
        var todo = (0..<settings.partitions).map { PartitionID(UInt16($0)) }
        var before: [PartitionID] = []
        var isFull = false
        var merged = LeaderPageMerge(limit: request.limit, partitions: settings.partitions)
        while true {
            let groups = await groupByLeader(todo)
            todo = groups.leaderless
            merged.uncommitted = []
            var refused: [(NodeID, PartitionID)] = []
            // Near the deadline, a missing reply does not invalidate the leader, which may simply have had too little
            // time.
            let isNearDeadline: Bool = Clocks.monotonicMilliseconds() + Self.peerRequestMilliseconds / 2 > deadline
            for (node, partitions, reply) in await sendRequest(groups.led, request, deadline: deadline) {
                guard case .list(let entries, let reach, let unavailable)? = reply else {
                    if !isNearDeadline { core.put(.invalidateLeader(node, partitions)) }
                    todo += partitions
                    continue
                }
                merged.add(entries, reach: reach, except: Set(unavailable))
                refused += unavailable.map { (node, $0) }
                todo += unavailable
            }
            todo.sort()
            let now = Clocks.monotonicMilliseconds()
            if todo.isEmpty { return merged.reply(incomplete: []) }
            isFull = await core.perform { $0.disk.isAnyFull } ?? false
            if now >= deadline || Task.isCancelled { break }
            await invalidateStaleLeaders(refused, deadline: min(deadline, now + Self.slowRetryMilliseconds))
            if isFull, request.acceptsUncommitted { break }
            // Retry soon, because an election or a failed read barrier makes a partition unavailable only briefly. If
            // the same partitions are missing again, they are retried less often, because they have a corrupt record,
            // which further page requests do not repair.
            let delay = todo == before ? Self.slowRetryMilliseconds : Self.retryMilliseconds
            before = todo
            do { try await Task.sleep(for: .milliseconds(min(delay, deadline - now))) } catch { break }
        }
        if isFull, request.acceptsUncommitted { merged.add(merged.uncommitted, reach: nil, except: []) }
        if !isFull, !Task.isCancelled { noteFailure(in: todo, begunAt: deadline - Self.peerRequestMilliseconds) }
        var reply = merged.reply(incomplete: todo)
        reply.isBlockedBySpace = isFull
        return reply
    }

    private func noteFailure(in partitions: [PartitionID], begunAt: UInt64) {
        core.run { core in
            guard let operations = core?.operations else { return }
            for partition in partitions {
                operations.outcomes.note(
                    unlisted: partition, leader: operations.leader(of: partition), begunAt: begunAt)
            }
        }
    }

    /// Invalidates the cached leaders that turn out to be followers. A partition is missing from a page if the queried
    /// node is not its leader, one of its records is corrupt, or its writes are stalled. The page does not give the
    /// reason, so this method queries the node. If the node is the leader, it stays cached, because no other node could
    /// list the partition's keys.
    private func invalidateStaleLeaders(_ refused: [(NodeID, PartitionID)], deadline: UInt64) async {
        await withTaskGroup(of: Void.self) { tasks in
            for (node, partition) in refused {
                tasks.addTask {
                    // Any key will do: the reply shows whether the node is the leader.
                    let peerRequest = PeerRequest.replica(partition, Key(unchecked: [UInt8(ascii: "k")]))
                    let reply = await self.core.sendRequest(node, peerRequest, deadline: deadline)
                    if Self.isFromFollower(reply) { self.core.put(.invalidateLeader(node, [partition])) }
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

    private func sendRequest(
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
    let partitions: Int
    /// The entries of unavailable partitions, which may be uncommitted. `add` keeps them out of the merged page.
    var uncommitted: [KeyRecord] = []
    private var entries: [KeyRecord] = []
    /// The key up to which all pages are complete; `nil` if no page ended early.
    private var reach: Key?

    init(limit: Int, partitions: Int) {
        self.limit = limit
        self.partitions = partitions
    }

    mutating func add(_ page: [KeyRecord], reach end: Key?, except unavailable: Set<PartitionID>) {
        if let end { reach = min(reach ?? end, end) }
        guard !unavailable.isEmpty else { return entries += page }
        for entry in page {
            if unavailable.contains(entry.key.partition(of: partitions)) {
                uncommitted.append(entry)
            } else {
                entries.append(entry)
            }
        }
    }

    func reply(incomplete: [PartitionID]) -> ListReply {
        var sorted = entries.sorted { $0.key < $1.key }
        var end = reach
        if let reach { sorted = Array(sorted.prefix { $0.key <= reach }) }
        let fitting = PageBounds.fitting(sorted.prefix(limit).lazy.map { $0.record.value?.count ?? 0 })
        if fitting < sorted.count {
            sorted = Array(sorted.prefix(fitting))
            end = sorted.last?.key
        }
        return ListReply(
            entries: sorted.map { ListReply.Entry(key: $0.key, record: $0.record) }, reach: end,
            incomplete: incomplete)
    }
}
