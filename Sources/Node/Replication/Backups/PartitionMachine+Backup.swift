public import KVProtocols

/// The leader's part in saving and restoring snapshots.
extension PartitionMachine {
    /// The number of point-in-time scans that hold records for their clients, or may still queue some.
    public var activeBackups: Int { replica.backups.activeCount }

    /// Whether a write may have to read the value that it replaces. `mutating` avoids a copy of the machine.
    package var backupNeedsOldValues: Bool { mutating get { replica.backups.needsOldValues } }

    /// The active scans that track changes.
    package var backupUsages: [BackupUsage] { replica.backups.usages }

    package mutating func controlBackup(_ id: BackupID, _ control: BackupControl) {
        replica.backups.control(id, control)
    }

    /// Begins a pass that ends with the partition's current state, including the writes in flight. Returns `false` if
    /// the backup has no finished copy here.
    package mutating func cutBackup(_ id: BackupID) -> Bool {
        guard let leadership else { return false }
        return replica.backups.beginPass(
            id, cut: Version(ballot: leadership.ballot, sequence: leadership.proposals.nextSequence))
    }

    /// The most bytes that a scan queues for its client before it fails with `.overflowed`.
    package static let maximumBackupQueueBytes = 64 << 20

    /// The priorities of the other active scans, which decide which scan is dropped when a node has too many.
    package var backupRanks: [BackupRank] { replica.backups.activeRanks }

    package mutating func dropBackup(_ rank: BackupRank) { replica.backups.drop(rank) }

    /// Starts or continues a point-in-time scan, reading a bounded number of keys.
    ///
    /// The records may not be committed yet. After `.complete`, the caller must run an `Operation.barrier` successfully
    /// under the same ballot.
    /// - Parameter wallTime: the current time, in milliseconds since 1970.
    /// - Returns: the reply, and the key of a corrupt record that has to be repaired before the scan can continue.
    public mutating func backUp(
        _ request: BackupRequest, mayBegin: Bool, now: UInt64, wallTime: UInt64, store: some ReplicaStore
    ) -> (reply: BackupReply, corrupt: Key?) {
        backUp(
            request, newScanBytes: mayBegin ? Self.maximumBackupQueueBytes : nil, now: now, wallTime: wallTime,
            store: store)
    }

    /// Starts or continues a scan, with an explicit memory limit.
    /// - Parameter newScanBytes: the memory limit for a new scan; `nil` if no new scan may begin.
    package mutating func backUp(
        _ request: BackupRequest, newScanBytes: Int?, now: UInt64, wallTime: UInt64, store: some ReplicaStore
    ) -> (reply: BackupReply, corrupt: Key?) {
        let rank = BackupRank(request, now: now)
        var request = request
        if request.cursor?.isStart == true { request.cursor = nil }
        guard let leadership else { return (BackupReply(.notLeader), nil) }
        guard isSynced, !isQuarantined else { return (BackupReply(.waiting), nil) }
        if request.cursor == nil, !replica.backups.contains(request) {
            // The scan would omit a key as expired, although the key never was absent.
            let mayRenew: Bool =
                request.pass == nil
                && leadership.waiters.mayRenewExpiredKey(at: wallTime) { key in
                    (leadership.transactions.withheldWrites[key] ?? store.record(of: key).value)?.expiresAt ?? 0
                }
            guard !mayRenew else { return (BackupReply(.waiting), nil) }
            let start =
                request.prefix.isEmpty ? nil : replica.integrity.start(ofRangeWith: Key(unchecked: request.prefix))
            let cut = BackupCut(leadership, wallMilliseconds: wallTime)
            guard let newScanBytes,
                replica.backups.begin(
                    request, ballot: leadership.ballot, cut: cut, after: start, rank: rank,
                    maximumUnsentBytes: newScanBytes)
            else {
                return (BackupReply(.busy), nil)
            }
        }
        let uncommitted = leadership.transactions.open.first { !$0.isChosen }
        let oldestUncommitted = uncommitted.map { Version(ballot: leadership.ballot, sequence: $0.writes.lowerBound) }
        // Steps are short for the sake of other clients.
        let keysToScan: Int = (replica.hasNoClientLoad ? 16 : 4) * replica.settings.rangeKeys
        return replica.backups.step(
            request, keysToScan: keysToScan, oldestUncommitted: oldestUncommitted, now: now,
            integrity: &replica.integrity, store: store)
    }

    /// Sets a version floor for a restore: raises the ballot counter, and with it all future versions, to at least
    /// `counter`. This is done by an ordinary re-election, as if a member had reported a higher promise. The promises
    /// make the floor durable.
    mutating func raiseBallot(to counter: UInt64, in turn: inout Turn<some ReplicaStore>) {
        // Do not step down if the re-election would fail, because the leader must keep serving reads.
        guard let ballot = leadingBallot, ballot.counter < counter, counter <= CounterRange.limit / 2,
            !replica.diskIsFull, replica.quorumRejection(isWrite: true) == nil
        else { return }
        highestSeenCounter = max(highestSeenCounter, counter - 1)
        scheduleStepDown(.reelection, in: &turn)
    }
}
