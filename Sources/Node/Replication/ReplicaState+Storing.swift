import KVProtocols

/// All changes to the store are made here, so that they are recorded among the recent changes.
extension ReplicaState {
    mutating func put(
        _ key: Key, _ record: Record, replacing storedVersion: LookupResult<Version>,
        origin: RecentRecords.Origin = .written,
        store: inout some ReplicaStore
    ) {
        if !backups.isEmpty { backups.recordWrite(key, record, replacing: storedVersion, store: store) }
        recentChanges.addChange(key, from: storedVersion.reportedVersion, to: record.version)
        recentChanges.rememberRecord(key, record, origin)
        claims.recordWrite(key, record.version)
        let bucket = PartitionDigest.bucket(of: key)
        let before = store.sum(ofBucket: bucket)
        // No member writes an older version over a newer one. A stored version that is newer than `record` must
        // therefore be a result of corruption, and was never added to the digest.
        if case .found(let old) = storedVersion, old > record.version {
            store.put(key, record, replacing: .corrupt)
        } else {
            store.put(key, record, replacing: storedVersion)
        }
        integrity.recordWrite(
            key, delta: store.sum(ofBucket: bucket) &- before, countDelta: storedVersion.reportedVersion == nil ? 1 : 0)
    }

    /// Corrects the integrity check's `RangeSums` for the puts that could not look up the replaced version, because the
    /// backend was unavailable.
    mutating func resolveReplacedVersions(store: inout some ReplicaStore) {
        while let (key, replaced) = store.settleReplacement() {
            let removed: UInt64 = replaced.map { PartitionDigest.hash(key, $0, seed: store.digestSeed) } ?? 0
            integrity.recordWrite(key, delta: 0 &- removed, countDelta: replaced == nil ? 1 : 0)
            guard store.hasTimeInTurn else { return }
        }
    }

    /// Stores a record unless the same or a newer one is present. Returns whether the store now has this record or a
    /// newer one. Only then may this node's vote count.
    ///
    /// Stores return versions without verifying them, so a stored version may be a result of corruption. If the stored
    /// version is the same or newer, it is therefore trusted only after its record has been read.
    @discardableResult
    mutating func storeIfNewer(_ key: Key, _ record: Record, store: inout some ReplicaStore) -> Bool {
        let storedVersion = store.version(of: key)
        switch storedVersion {
        case .absent:
            put(key, record, replacing: storedVersion, store: &store)
            return true
        case .found(let current) where record.version > current:
            put(key, record, replacing: storedVersion, store: &store)
            return true
        case .found, .corrupt, .unreadable:
            break
        }
        let lookup: LookupResult<Record> = if case .corrupt = storedVersion { .corrupt } else { store.record(of: key) }
        switch lookup {
        case .found(let storedRecord):
            if record.version > storedRecord.version { put(key, record, replacing: storedVersion, store: &store) }
            return true
        case .absent:
            // The record has disappeared: a moment ago, the lookup of its version found one or failed.
            put(key, record, replacing: .corrupt, store: &store)
            return true
        case .unreadable:
            return false
        case .corrupt:
            // The stored record is corrupt, but a delayed record must still not replace a newer record from the same
            // leader, because the newer record may have been chosen with this node's vote. Once this node has promised
            // a higher ballot than the newer record's, replacing that record is safe, because the later leader knows
            // every chosen record without this node's response.
            if let newest = recentChanges.newestVersion(of: key), newest > record.version,
                newest.ballot >= state.promised
            {
                return false
            }
            put(key, record, replacing: .corrupt, store: &store)
            return true
        }
    }

    /// Stores these writes from the transaction record, like `storeIfNewer`. Returns whether this node's vote counts
    /// for all of them.
    mutating func apply(_ sequences: Range<UInt64>, of ballot: Ballot, store: inout some ReplicaStore) -> Bool {
        guard let writes = store.register.value?.writes(sequences, of: ballot) else { return false }
        var hasStoredAll: Bool = true
        for write in writes where !storeIfNewer(write.key, write.record, store: &store) { hasStoredAll = false }
        return hasStoredAll
    }

    mutating func save(_ register: Register, store: inout some ReplicaStore) {
        recentChanges.markIncomplete(upTo: register.version)
        store.save(register)
    }

    mutating func purge(_ key: Key, replacing version: Version, store: inout some ReplicaStore) {
        recentChanges.addChange(key, from: version, to: nil)
        store.purge(key, replacing: version)
        claims.recordWrite(key, nil)
        integrity.recordWrite(
            key, delta: 0 &- PartitionDigest.hash(key, version, seed: store.digestSeed), countDelta: -1)
    }

    mutating func wipe(store: inout some ReplicaStore) {
        recentChanges.wipe()
        store.wipe()
        endQuarantine(store: &store)
    }

    /// Trusts the store again, after its digest was reset or recomputed.
    mutating func endQuarantine(store: inout some ReplicaStore) {
        if integrity.isQuarantined { store.save(quarantine: nil) }
        integrity = Integrity(rangeKeys: settings.rangeKeys, store: store)
    }

    /// Promises a higher ballot. The caller must save the state. From now on, only the leader with this ballot can
    /// change this replica.
    mutating func promise(_ ballot: Ballot, store: some ReplicaStore) {
        recentChanges.beginBallot(ballot)
        state.promised = ballot
        setRecentChangesMark(store: store)
    }

    /// Marks this moment in `recentChanges`, so that the current versions can still be reported after later changes.
    mutating func setRecentChangesMark(store: some ReplicaStore) {
        recentChanges.setMark(state.promised, digest: store.digest)
    }

    /// This node's digest at the time when it first promised the ballot `state.promised`; after a restart, the current
    /// digest.
    mutating func digestAtPromise(store: some ReplicaStore) -> PartitionDigest {
        if recentChanges.mark?.ballot != state.promised { setRecentChangesMark(store: store) }
        return recentChanges.mark?.digest ?? store.digest
    }
}
