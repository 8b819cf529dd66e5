public import KVProtocols

/// A leader's response to a watcher's request for the partition's changes after a given version.
public enum Changes: Hashable, Sendable {
    /// Chosen changes, oldest first. They include every change with the watched prefix up to the version `upTo`, and
    /// may include changes of other keys. A value that was not requested may be empty.
    case reported([ChosenChange], upTo: Version)
    /// Some changes can no longer be reported. The watch continues from `upTo`.
    case lost(upTo: Version)
    /// The leader cannot report the changes yet, but will be able to shortly.
    case notYet
    /// The node is not the leader, or a later leader has replaced it.
    case notLeading

    /// The size of requested values at which a report may end, because large ones may have to be read from the store.
    package static let pageBytes: Int = 1 << 20
}

/// Serves watches.
///
/// A partition's versions have the same order as its changes, because a leader serves watches only once it knows all
/// earlier chosen records, and gives its writes ascending sequence numbers. The version of the last reported change is
/// therefore a position in the history of all leaders. Any leader can continue from that position, as far back as it
/// remembers changes.
///
/// Only chosen records are reported. The members need not confirm the leadership first, because a chosen record stays
/// chosen regardless of the current leader.
extension Leadership {
    /// Returns the changes after `version` for a watcher; see `PartitionMachine.changes`.
    mutating func changes(
        after version: Version?, prefix: [UInt8], includesValues: Bool, limit: Int, of replica: inout ReplicaState,
        now: UInt64, store: some ReplicaStore
    ) -> Changes {
        guard knowsAllKeys, transactions.isTakeoverComplete else { return .notYet }
        beginLog(now: now)
        changeLog?.recordWatchRequest(prefix, now: now)
        if let version, version.ballot > ballot,
            let response = checkLaterLeader(version, heartbeatInterval: replica.settings.heartbeatInterval, now: now)
        {
            return response
        }
        // Copy only the log's bounds, not the log. While a copy of the log exists, the next change to the log would
        // copy all its entries.
        guard let (next, floor) = changeLog.map({ ($0.nextSequence, $0.startVersion) }),
            changeLog?.awaitsEarlierProposals == false
        else { return .notYet }
        let newest = Version(ballot: ballot, sequence: next - 1)
        guard let version else { return .reported([], upTo: newest) }
        // A version beyond the end of the log is invalid, because neither this leader nor a later one has reported it.
        guard version <= newest else { return .lost(upTo: newest) }
        if version.ballot < ballot, changeLog?.isInGap(version) == true { return .lost(upTo: newest) }
        let dropped = version < floor ? changeLog?.droppedChanges(of: prefix, after: version) : []
        if dropped == nil {
            switch extendLog(after: version, downFrom: floor, of: &replica, store: store) {
            case .absent:
                let isPending = replica.logTransfer.isLogPending(
                    replica.electorate, disconnected: replica.disconnectedPeers)
                return isPending && now < electedAt + LogTransfer.timeout ? .notYet : .lost(upTo: newest)
            case .corrupt, .unreadable: return .notYet
            case .found: break
            }
        }
        guard let page = changeLog?.changes(after: version, limit: limit, valuePrefix: includesValues ? prefix : nil)
        else { return .notYet }
        let upTo = page.areAll ? max(version, newest) : page.changes.last?.record.version ?? version
        switch includesValues ? withValues(page.changes, of: prefix, store: store) : .found(Array(page.changes)) {
        case .found(let changes): return .reported((dropped ?? []) + changes, upTo: upTo)
        case .absent: return .lost(upTo: newest)
        case .corrupt, .unreadable: return .notYet
        }
    }

    /// Adds the large values of the keys with this prefix to the log's entries. The result is `.absent` if a value has
    /// left the log's memory and has been replaced in the store.
    private func withValues(_ entries: ArraySlice<ChosenChange>, of prefix: [UInt8], store: some ReplicaStore)
        -> LookupResult<[ChosenChange]>
    {
        guard let changeLog else { return .absent }
        var (changes, stored): ([ChosenChange], [Int]) = (Array(entries), [])
        for index in changes.indices where changes[index].key.hasPrefix(prefix) {
            if let change = changeLog.withValue(changes[index]) {
                changes[index] = change
            } else {
                stored.append(index)
            }
        }
        // Counting starts all fetches together.
        guard stored.count(where: { !store.prefetch(changes[$0].key, value: true) }) == 0 else { return .unreadable }
        for index in stored {
            switch store.record(of: changes[index].key) {
            case .found(let record) where record.version == changes[index].record.version:
                changes[index].record = record
            case .found, .absent, .corrupt: return .absent
            case .unreadable: return .unreadable
            }
        }
        return .found(changes)
    }

    /// Checks a watcher's version that has the ballot of a later leader.
    ///
    /// Either that leader exists and has replaced this node, or the version is invalid: it was made up, or dates from
    /// before the members' data directories were restored to an earlier state. The version is proven invalid once a
    /// read quorum has confirmed this leader after the watch request.
    /// - Returns: the response for the watcher, or `nil` if the version is proven invalid.
    private mutating func checkLaterLeader(_ version: Version, heartbeatInterval: UInt64, now: UInt64) -> Changes? {
        guard now < confirmation.confirmedAt + 4 * heartbeatInterval else { return .notLeading }
        if let round = changeLog?.unverifiedVersions[version] {
            guard confirmation.confirmedRound >= round else { return .notYet }
            changeLog?.endLaterLeaderCheck(of: version)
            return nil
        }
        let round = confirmation.requestRound()
        changeLog?.beginLaterLeaderCheck(version, until: round)
        return .notYet
    }

    /// Extends the log back to `version`, using the recent changes that this node stored as a follower. The result is
    /// `.absent` if a change may be missing, or there are too many changes.
    /// - Parameter floor: the version at which the log starts now.
    private mutating func extendLog(
        after version: Version, downFrom floor: Version, of replica: inout ReplicaState, store: some ReplicaStore
    ) -> LookupResult<Void> {
        let recent = replica.recentChanges
        guard recent.hasAllChanges(after: version, under: ballot) else { return .absent }
        let changed = recent.changedKeys(after: version)
        guard changed.reduce(0, { $0 + $1.versions.count }) <= ChangeLog.maximumEntries else { return .absent }
        let recentRecords = recent.records.entriesByVersion(after: version)
        var found: [ChosenChange] = []
        for change in changed {
            guard !change.hasDecreased else { return .absent }
            let entries: [RecentRecords.Entry]
            switch self.loadEntries(
                change.key, change.versions, recentRecords: recentRecords, of: &replica, store: store)
            {
            case .found(let all): entries = all
            case .absent: return .absent
            case .corrupt: return .corrupt
            case .unreadable: return .unreadable
            }
            guard let effective = effectiveRecords(of: entries, localNode: replica.localNode) else { return .absent }
            found += effective.filter { $0.version <= floor }.map { ChosenChange(key: change.key, record: $0) }
        }
        found.sort { $0.record.version < $1.record.version }
        changeLog?.prepend(found, downTo: version)
        guard let newFloor = changeLog?.startVersion, newFloor <= version else { return .absent }
        return .found(())
    }

    /// Returns the records for these versions of one key, in ascending order. They come from `recentRecords`, and the
    /// newest may come from the store. The result is `.absent` if a record is no longer available.
    private func loadEntries(
        _ key: Key, _ versions: [Version], recentRecords: [Version: RecentRecords.Entry],
        of replica: inout ReplicaState,
        store: some ReplicaStore
    ) -> LookupResult<[RecentRecords.Entry]> {
        var entries: [RecentRecords.Entry] = []
        for (index, version) in versions.enumerated() {
            if let entry = recentRecords[version] {
                entries.append(entry)
                continue
            }
            guard index == versions.count - 1 else { return .absent }
            switch store.record(of: key) {
            case .found(let record) where record.version == version:
                entries.append(RecentRecords.Entry(record: record, origin: .unknown))
            case .absent:
                guard case .intact = replica.attest(key, is: nil, store: store) else { return .unreadable }
                // All members had this tombstone and have purged it.
                let record = Record(key: key, version: version, value: nil)
                entries.append(RecentRecords.Entry(record: record, origin: .unknown))
            case .found: return .absent
            case .corrupt: return .corrupt
            case .unreadable: return .unreadable
            }
        }
        return .found(entries)
    }

    /// Given all records of one key in ascending order, returns those that took effect: the newest record, and each
    /// earlier record on which its successor was based. The result is `nil` if that cannot be determined.
    ///
    /// A leader evaluates each write against the previous write. If a write took effect, so did the key's earlier
    /// writes under the same ballot. For each record that this node had when it was elected, there are three cases:
    ///
    /// - The record was chosen.
    /// - This node restamped the record.
    /// - This node overwrote the key for a client before it knew whether the record was chosen. No client has seen the
    ///   record or its absence, so it can be reported as having taken effect just before the overwrite.
    ///
    /// A record never took effect only if an older record of the key was restamped in its place. If another leader
    /// wrote the successor, this node cannot determine which record that leader based it on, unless both records have
    /// the same value.
    private func effectiveRecords(of entries: [RecentRecords.Entry], localNode: NodeID) -> [Record]? {
        var effective: [Record] = []
        var laterEntry: RecentRecords.Entry?
        for entry in entries.reversed() {
            let record = entry.record
            if let laterEntry {
                var successorVersion = laterEntry.record.version
                if case .restamped(let original) = laterEntry.origin { successorVersion = original }
                if record.version > successorVersion { continue }
                if successorVersion.ballot != record.version.ballot, !record.hasContent(sameAs: laterEntry.record) {
                    guard case .written = laterEntry.origin, laterEntry.record.version.ballot.node == localNode else {
                        return nil
                    }
                }
            }
            effective.append(record)
            laterEntry = entry
        }
        return effective
    }

    // MARK: - The change log

    private mutating func beginLog(now: UInt64) {
        if changeLog == nil {
            changeLog = ChangeLog(
                ballot: ballot, nextSequence: proposals.firstUnchosen, lastProposedSequence: proposals.nextSequence - 1,
                now: now)
        }
        changeLog?.isProvisional = false
    }

    /// Starts the log before the first proposal, so that it can continue the previous leader's log.
    mutating func beginProvisionalChangeLog(of replica: inout ReplicaState) {
        replica.logTransfer.follow(ballot)
        beginLog(now: electedAt)
        changeLog?.isProvisional = true
        inheritLog(of: &replica)
    }

    /// Prepends the previous leader's log to this leader's log, if it has arrived and leaves no gap.
    mutating func inheritLog(of replica: inout ReplicaState) {
        if let history = replica.logTransfer.takeHistory(replica.electorate) {
            changeLog?.inherit(history, under: ballot)
        }
    }

    /// Saves the log for the next leader, unless a proposal that the log lacks could still be committed.
    func saveLogForNextLeader(of replica: inout ReplicaState) {
        guard let changeLog, !changeLog.isProvisional,
            changeLog.nextSequence == proposals.nextSequence
        else { return }
        // The size limit is derived from the `recentChanges` setting, so it is lower in a cluster with more partitions.
        // This matters because a node that shuts down sends the logs of all partitions that it leads over the same peer
        // connections.
        replica.logTransfer.saveLog(
            changeLog.history(under: ballot, maximumBytes: replica.settings.recentChanges * 128),
            epoch: replica.state.membership.epoch)
    }

    /// Appends the chosen changes to the log, up to the first unchosen proposal. A transaction's changes are appended
    /// once all of them are chosen. Returns whether the log advanced.
    mutating func logChosenChanges() -> Bool {
        guard let first = changeLog?.nextSequence else { return false }
        var start = first
        while start < proposals.firstUnchosen {
            let end = start + UInt64(proposals[start].groupSize)
            guard end <= proposals.firstUnchosen else { break }
            let transaction = proposals[start].transactionRole == .none ? nil : proposals[start].record?.version
            for sequence in start..<end {
                let proposal = proposals[sequence]
                let record: Record? = proposal.isRenewal ? nil : proposal.record
                changeLog?.appendChosen(
                    record.map { ChosenChange(key: proposal.key, record: $0, transaction: transaction) })
                proposals.dropRecord(sequence)
            }
            start = end
        }
        return start > first
    }

    /// Drops the log's old changes beyond its limits, and the whole log if it has no watchers.
    mutating func tickChangeLog(now: UInt64) {
        changeLog?.age(now: now)
        let timeout = changeLog?.isProvisional == true ? LogTransfer.timeout : ChangeLog.idleTimeout
        if let requestedAt = changeLog?.lastRequestAt, now >= requestedAt + timeout { changeLog = nil }
    }
}

extension Record {
    /// Whether both records have the same value and expiry time, so that `other` may be a restamp of this record.
    fileprivate func hasContent(sameAs other: Record) -> Bool { value == other.value && expiresAt == other.expiresAt }
}
