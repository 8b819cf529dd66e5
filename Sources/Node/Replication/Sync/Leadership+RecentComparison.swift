import KVProtocols

/// The part of the protocol's rule 7 (sync) that compares recent changes. Each member that participates in the sync
/// reports the exact state that it had at the time of its promise. Since then, only this leader has changed anything,
/// and the leader's changes are either known to be chosen or in flight. Buckets whose differences the recent changes do
/// not explain are walked: compared key by key.
extension Leadership {
    mutating func compareRecentChanges(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard let sync, case let others = sync.participants & ~ownBit, others != 0,
            let localIndex = replica.electorate.index(of: replica.localNode),
            let localVersions = replica.recentVersions(buckets: sync.buckets, keys: [], asOf: ballot, store: turn.store)
        else { return beginWalk(sync?.buckets ?? 0, of: &replica, in: &turn) }
        self.sync?.comparison = RecentComparison(localVersions, by: localIndex, others: others)
        requestRecentVersions(of: &replica, in: &turn)
    }

    func requestRecentVersions(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard let sync, let comparison = sync.comparison else { return }
        for (index, node) in replica.electorate.nodes.enumerated()
        where comparison.awaitedParticipants & Electorate.bit(at: index) != 0 {
            let outgoingRequest = Message.recentVersions(
                round: sync.round, buckets: comparison.listedKeys == nil ? sync.buckets : 0, asOfPromise: true,
                keys: comparison.requestedKeys[index] ?? [])
            replica.send(outgoingRequest, to: node, in: &turn)
        }
    }

    /// Handles a participant's recent versions. `response` is `nil` if the participant has restarted, or has had so
    /// many changes since its promise that it can no longer report them.
    mutating func handleRecentVersions(
        _ response: RecentVersions?, by index: Int, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard let sync, var comparison = sync.comparison,
            comparison.awaitedParticipants & Electorate.bit(at: index) != 0
        else {
            return
        }
        guard let response, comparison.recordResponse(response, by: index) else {
            return beginWalk(sync.buckets, of: &replica, in: &turn)
        }
        self.sync?.comparison = comparison
        guard comparison.awaitedParticipants == 0 else { return }
        if comparison.listedKeys == nil {
            requestRemainingVersions(comparison, of: &replica, in: &turn)
        } else {
            finishRecentComparison(comparison, of: &replica, in: &turn)
        }
    }

    /// Requests from each participant its versions of the keys that only other participants listed. With two
    /// participants, no such keys remain.
    private mutating func requestRemainingVersions(
        _ comparison: RecentComparison, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        var comparison = comparison
        comparison.beginSecondRound()
        if let localIndex = replica.electorate.index(of: replica.localNode),
            let missing = comparison.requestedKeys[localIndex]
        {
            let localVersions = replica.recentVersions(buckets: 0, keys: missing, asOf: ballot, store: turn.store)
            guard let localVersions, comparison.recordResponse(localVersions, by: localIndex) else {
                return beginWalk(sync?.buckets ?? 0, of: &replica, in: &turn)
            }
        }
        guard comparison.awaitedParticipants != 0 else {
            return finishRecentComparison(comparison, of: &replica, in: &turn)
        }
        sync?.round = replica.newSyncRound()
        sync?.sentAt = turn.now
        sync?.comparison = comparison
        requestRecentVersions(of: &replica, in: &turn)
    }

    /// Subtracts the recently changed keys from the digests, once every participant's version of each key is known.
    /// Buckets in which the digests still differ afterwards are walked.
    private mutating func finishRecentComparison(
        _ comparison: RecentComparison, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard let sync else { return }
        let (listed, differing) = comparison.subtractListedKeys(in: sync.buckets, seed: turn.store.digestSeed)
        self.sync?.comparison = nil
        self.sync?.keysToResolve = listed.reversed()
        self.sync?.bucketsToWalk = sync.buckets & differing
        resolveRecentKeys(of: &replica, in: &turn)
    }

    /// Resolves the recently changed keys, at most `MachineSettings.syncWindow` at a time, and then walks the remaining
    /// buckets.
    mutating func resolveRecentKeys(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard let bucketsToWalk = sync?.bucketsToWalk, sync?.isWalking == false, sync?.comparison == nil else { return }
        self.sync?.isResolvingKeys = true
        while let unresolvedCount = self.sync?.unresolvedKeys.count, unresolvedCount < replica.settings.syncWindow,
            let next = self.sync?.keysToResolve.popLast()
        {
            resolveKey(next, of: &replica, in: &turn)
        }
        self.sync?.isResolvingKeys = false
        guard self.sync?.keysToResolve.isEmpty == true else { return }
        beginWalk(bucketsToWalk, of: &replica, in: &turn)
        completeSyncIfResolved(of: &replica, in: &turn)
    }
}
