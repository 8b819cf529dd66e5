import KVProtocols
import KVPeers

/// A stream of the changes to one key or prefix (the scope), which any number of watchers share. The feed follows each
/// partition by long-polling its leader, with one poll for each leader. Before it follows a partition, it sends a short
/// poll (a probe) to check that the presumed leader leads the partition. A feed never waits for its watchers.
final class WatchFeed {
    /// How long a leader holds a poll while there are no changes.
    private static let waitMilliseconds: UInt32 = 2_000
    /// A shorter wait, for polls whose response is needed soon even if it is empty: probes, and polls while the feed is
    /// catching up or may end soon.
    private static let shortWaitMilliseconds: UInt32 = 50

    /// The ID of the watcher for which the feed was created.
    let id: Int
    let scope: WatchScope
    let sharedEventIDs = SharedWatchIDs()
    private(set) var cursor: WatchCursor
    /// The confirmed leader of each partition that the feed follows, by partition index.
    private(set) var leaders: [Int: NodeID] = [:]
    /// Since when the feed has not followed each partition that has no confirmed leader, even if a probe is in flight.
    private(set) var unfollowed = UnfollowedPartitions()
    private let partitions: Range<Int>
    /// The partitions that need a probe: the feed does not follow them, and no probe is in flight.
    private var unprobed: [Int]
    /// The leaders that need a new poll.
    private var leadersToPoll: Set<NodeID> = []
    /// The generation of the current poll to each leader. A response to an earlier generation is ignored.
    private var generations: [NodeID: Int] = [:]
    /// The leaders whose last response reached its size limit.
    private var backloggedLeaders: Set<NodeID> = []
    /// Whether the feed may end soon. This is assumed after a change to a single watched key, because a client that
    /// waits for a lock leaves after one change. The feed's polls are then short, because a poll that a leader holds
    /// cannot be cancelled.
    private var mayEndSoon: Bool = false

    init(id: Int, scope: WatchScope, from cursor: WatchCursor) {
        self.id = id
        self.scope = scope
        self.cursor = cursor
        partitions = scope.partitions(outOf: cursor.versions.count)
        unprobed = Array(partitions)
    }

    var followsAllPartitions: Bool { leaders.count == partitions.count }

    /// Whether the feed receives the changes in the given partitions as they are committed. The range must be a single
    /// partition, or all of the feed's partitions.
    func isCurrent(in range: Range<Int>) -> Bool {
        guard range.count == 1 else { return followsAllPartitions && backloggedLeaders.isEmpty }
        return leaders[range.lowerBound].map { !backloggedLeaders.contains($0) } ?? false
    }

    /// Returns the polls that check who leads the partitions for which the feed has no confirmed leader yet.
    func takeProbes(now: UInt64, routes: some WatchRoutes) -> [WatchPoll] {
        guard !unprobed.isEmpty else { return [] }
        unfollowed.markUnfollowed(unprobed, now: now)
        let groups: [NodeID?: [Int]] = Dictionary(grouping: unprobed, by: routes.leader)
        unprobed = groups[nil] ?? []
        return groups.keys.compactMap { $0 }.sorted().map {
            makePoll(.probe(feed: id), $0, groups[$0] ?? [], wait: Self.shortWaitMilliseconds)
        }
    }

    /// Returns a poll for changes to each confirmed leader that needs a new one.
    func takePolls() -> [WatchPoll] {
        exchange(&leadersToPoll, with: []).sorted().compactMap { node in
            let ledPartitions: [Int] = partitions.filter { leaders[$0] == node }
            guard !ledPartitions.isEmpty else {
                backloggedLeaders.remove(node)
                return nil
            }
            return makePoll(
                .follow(feed: id, generation: generations[node, default: 0]), node, ledPartitions,
                wait: backloggedLeaders.contains(node) || mayEndSoon
                    ? Self.shortWaitMilliseconds : Self.waitMilliseconds)
        }
    }

    /// Whether a newer poll has replaced `poll`. The newer poll fetches the same changes again.
    func hasReplaced(_ poll: WatchPoll) -> Bool {
        guard case .follow(_, let generation) = poll.purpose else { return false }
        return generation != generations[poll.node]
    }

    /// Applies a leader's response. Returns whether the feed may have caught up in a partition: a probe has succeeded,
    /// or a leader with a backlog has responded.
    func advance(by response: WatchPoll.Response, to poll: WatchPoll) -> Bool {
        // Assign only changed versions. An unchanged cursor then keeps its copy-on-write storage, which makes it cheap
        // to compare.
        for (index, version) in response.newPositions where cursor.versions[index] != version {
            cursor.versions[index] = version
        }
        let confirmed: [Int] = poll.confirmedPartitions(in: response)
        if confirmed.count < poll.partitions.count {
            let failed: [Int] = Set(poll.partitions.map(\.index)).subtracting(confirmed).sorted()
            for index in failed { leaders[index] = nil }
            unprobed += failed
        }
        var mayHaveCaughtUp: Bool = true
        if case .probe = poll.purpose {
            guard !confirmed.isEmpty else { return false }
            for index in confirmed { leaders[index] = poll.node }
            unfollowed.markFollowed(confirmed)
        } else {
            mayHaveCaughtUp = backloggedLeaders.remove(poll.node) != nil
        }
        if PendingWatchPoll.mayFillResponse(response.changes) { backloggedLeaders.insert(poll.node) }
        generations[poll.node, default: 0] += 1
        leadersToPoll.insert(poll.node)
        mayEndSoon = scope.isExactKey && !response.changes.isEmpty
        return mayHaveCaughtUp
    }

    private func makePoll(_ purpose: WatchPoll.Purpose, _ node: NodeID, _ requested: [Int], wait: UInt32) -> WatchPoll {
        WatchPoll(
            purpose: purpose, node: node, scope: scope,
            partitions: requested.map { WatchedPartition($0, after: cursor.versions[$0]) }, waitMilliseconds: wait)
    }
}

/// The part of a node's routing that feeds need.
protocol WatchRoutes {
    /// The node that probably leads the partition.
    func leader(of partition: Int) -> NodeID?
    /// Whether this node is disconnected from another replica of the partition. If so, the partition may have a leader
    /// that other nodes can reach and this node cannot.
    func isDisconnected(fromReplicaOf partition: Int) -> Bool
    /// Records that `node` probably does not lead the partition.
    func invalidateLeader(_ node: NodeID, in partition: PartitionID)
}
