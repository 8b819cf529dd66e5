import KVPeers
import KVProtocols
import KVReplication

/// The attempts to list one page: requests pages from the leaders of the partitions that the prefix can match, and
/// merges them.
///
/// `@unchecked Sendable`: it is created and used only on the core's thread, where its requests complete too.
final class ListingRun: @unchecked Sendable {
    private static let retryMilliseconds: UInt64 = 20
    private static let slowRetryMilliseconds: UInt64 = 200
    /// The least time for an attempt whose result replaces that of the previous one.
    private static let minimumAttemptMilliseconds: UInt64 = 500
    /// The time for a listing that has to start again in order to return the available partitions.
    private static let extraMilliseconds: UInt64 = 1_000

    private let listings: Listings
    private let begunAt: UInt64
    private let isCancelled: @Sendable () -> Bool
    private let completion: @Sendable (ListReply) -> Void
    private var request: ListRequest
    private var isOneMoment: Bool = false
    private var deadline: UInt64
    private var merged: LeaderPageMerge
    /// The partitions that the next attempt reads.
    private var wanted: [PartitionID]
    /// The partitions that `merged` lacks, apart from the abandoned ones.
    private var missing: [PartitionID]
    /// The partitions that were unavailable at the original deadline; `nil` until then.
    private var abandoned: [PartitionID]?
    private var previouslyMissing: [PartitionID] = []
    private var previousCut: CutAttempt?
    /// Whether the next attempt asks each leader for only its likely share of the page.
    private var asksForShares: Bool
    /// When the next attempt starts.
    private(set) var resumesAt: UInt64 = 0

    init(
        _ request: ListRequest, in listings: Listings, deadline: UInt64,
        isCancelled: @escaping @Sendable () -> Bool, completion: @escaping @Sendable (ListReply) -> Void
    ) {
        self.request = request
        self.listings = listings
        self.deadline = deadline
        self.isCancelled = isCancelled
        self.completion = completion
        begunAt = listings.context.now
        merged = LeaderPageMerge(request, partitionCount: listings.context.settings.partitions)
        wanted = request.partitions(of: listings.context.settings.partitions)
        missing = wanted
        // Every leader can have every group, and adjacent keys with a hash tag usually have one leader.
        asksForShares =
            request.trimming.delimiter.isEmpty && !request.trimming.countsOnly
            && request.after?.bytes.contains(UInt8(ascii: "{")) != true
    }

    private var now: UInt64 { listings.context.now }

    func resume() {
        // A node that is joining learns the level with its first map, which may arrive between two attempts.
        if !isOneMoment, request.needsOneMoment, listings.cuts.cluster.level >= ClusterLevel.cuts {
            (isOneMoment, wanted) = (true, request.partitions(of: listings.context.settings.partitions))
        }
        // Near the deadline, a leader that does not reply stays in the cache of leaders, because it may simply have had
        // too little time.
        let isNearDeadline: Bool = now + Self.extraMilliseconds > self.deadline
        let deadline: UInt64 = isOneMoment ? max(self.deadline, now + Self.minimumAttemptMilliseconds) : self.deadline
        let groups: [LeaderReply] = listings.cuts.requests.leaders(of: wanted)
        let (request, limit) = (self.request, UInt32(clamping: nextLeaderLimit(groups)))
        // One node scans all its partitions in one step, so a single round reads one moment.
        guard isOneMoment, groups.count(where: { $0.leader != nil }) > 1 else {
            let page: ([PartitionID]) -> PeerRequest = {
                .list(
                    $0, prefix: request.prefix, after: request.after, limit: limit, values: request.values,
                    request.trimming)
            }
            return listings.cuts.requests.send(to: groups, deadline: deadline, page) {
                self.receive($0, limit: Int(limit), broken: [], isNearDeadline: isNearDeadline)
            }
        }
        let subject = HoldSubject.page(
            prefix: request.prefix, after: request.after, limit: limit, values: request.values, request.trimming)
        listings.cuts.attempt(groups, subject, after: previousCut, deadline: deadline) { attempt in
            self.previousCut = attempt
            self.previousCut?.pages = []
            self.receive(attempt.pages, limit: Int(limit), broken: Set(attempt.broken), isNearDeadline: isNearDeadline)
        }
    }

    /// The number of entries to request from each leader. Keys are spread evenly over the partitions, so a leader's
    /// share rarely exceeds its mean by four standard deviations.
    private func nextLeaderLimit(_ groups: [LeaderReply]) -> Int {
        guard exchange(&asksForShares, with: false), let largest = groups.map(\.partitions.count).max() else {
            return request.limit
        }
        let mean: Double = Double(request.limit * largest) / Double(wanted.count)
        return min(request.limit, Int(mean + 4 * mean.squareRoot()) + 4)
    }

    private func receive(_ pages: [LeaderReply], limit: Int, broken: Set<PartitionID>, isNearDeadline: Bool) {
        // Pages of different attempts are from different moments.
        if isOneMoment { merged = LeaderPageMerge(request, partitionCount: listings.context.settings.partitions) }
        (merged.uncommitted, missing) = ([], [])
        for page in pages {
            guard let node = page.leader, let unavailable = merged.add(page, limit: limit) else {
                if !isNearDeadline, let node = page.leader {
                    for partition in page.partitions { listings.operations.invalidateLeader(node, partition) }
                }
                missing += page.partitions
                continue
            }
            for partition in unavailable where !broken.contains(partition) { listings.doubt(node, leads: partition) }
            missing += unavailable
        }
        missing.sort()
        if missing.isEmpty, !isCancelled(), merged.isShortenedByShare { return restart() }
        guard !missing.isEmpty, !isCancelled() else { return finish() }
        isOneMoment ? retryAll(broken: broken) : retryMissing()
    }

    private func retryAll(broken: Set<PartitionID>) {
        guard now >= deadline else {
            return missing.allSatisfy(broken.contains) ? retry(after: 0) : retryWhenAvailable()
        }
        // Waiting for the unavailable partitions may have broken the holds of the others. Their groups may also be
        // represented by keys of unavailable partitions.
        guard abandoned == nil, !broken.isEmpty || merged.mayLackGroups else { return finish() }
        let unavailable = Set(missing).subtracting(broken)
        abandoned = unavailable.sorted()
        wanted.removeAll(where: unavailable.contains)
        missing.removeAll(where: unavailable.contains)
        deadline = now + Self.extraMilliseconds
        retry(after: 0)
    }

    private func retryMissing() {
        if merged.mayLackGroups {
            request.trimming.delimiter = []
            return restart()
        }
        guard now < deadline, !(request.acceptsUncommitted && listings.disk.isAnyDiskFull) else { return finish() }
        wanted = missing
        retryWhenAvailable()
    }

    private func restart() {
        merged = LeaderPageMerge(request, partitionCount: listings.context.settings.partitions)
        wanted = request.partitions(of: listings.context.settings.partitions)
        missing = wanted
        deadline = max(deadline, now + Self.extraMilliseconds)
        retry(after: 0)
    }

    /// Retries soon, because an election or a failed read barrier makes a partition unavailable only briefly. If the
    /// same partitions are missing again, retries less often: they probably have a corrupt record, which further page
    /// requests do not repair.
    private func retryWhenAvailable() {
        let delay: UInt64 = missing == previouslyMissing ? Self.slowRetryMilliseconds : Self.retryMilliseconds
        previouslyMissing = missing
        retry(after: min(delay, deadline - now))
    }

    private func retry(after delay: UInt64) {
        resumesAt = now + delay
        listings.resumeLater(self)
    }

    /// Responds with the partitions that have been listed.
    func finish() {
        let incomplete: [PartitionID] = (missing + (abandoned ?? [])).sorted()
        let isBlockedBySpace: Bool = !incomplete.isEmpty && listings.disk.isAnyDiskFull
        if isBlockedBySpace, request.acceptsUncommitted { merged.acceptUncommitted() }
        if !isBlockedBySpace, !isCancelled() {
            let operations: OperationRunner = listings.operations
            for partition in incomplete {
                operations.outcomeMonitor.recordListingFailure(
                    in: partition, leader: operations.leader(of: partition), begunAt: begunAt)
            }
        }
        var reply: ListReply = merged.reply(incomplete: incomplete)
        (reply.isBlockedBySpace, reply.isOneMoment) = (isBlockedBySpace, isOneMoment)
        completion(reply)
    }
}
