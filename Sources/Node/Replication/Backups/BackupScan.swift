import KVProtocols

/// The point in time that a backup captures. A cut includes every write that had been assigned a version at that
/// moment. It never splits a transaction, because a transaction's writes get their versions together.
struct BackupCut: Sendable {
    private let firstExcludedVersion: Version
    /// The time of the cut, in milliseconds since 1970. The whole scan evaluates expiry at this time.
    let wallMilliseconds: UInt64

    init(_ leadership: Leadership, wallMilliseconds: UInt64) {
        firstExcludedVersion = Version(ballot: leadership.ballot, sequence: leadership.proposals.nextSequence)
        self.wallMilliseconds = wallMilliseconds
    }

    func includes(_ version: Version) -> Bool { version < firstExcludedVersion }
}

/// Reads a partition while writes continue, in one of two ways.
///
/// A scan with a `tracker` reads current records, and sends the keys that change afterwards in further passes. Its cut
/// comes last, so that it can be the same moment in all partitions. It sends expired records until they have
/// tombstones, because a key must not return after a backup has omitted it.
///
/// A scan with an `initialCut` reads the partition as of that cut, by copy-on-write.
/// The first write to a key that the scan has not reached yet queues the old record for the client, and the scan skips
/// records that are newer than the cut. Each key is therefore returned once, and no list of changed keys is needed.
struct BackupScan: Sendable {
    /// The limits of one step. A step delays the node's other work, so it must be short.
    private static let maximumBytesPerStep = 256 << 10
    private static let maximumKeysPerStep = 4_096
    private static let readAheadKeys = 32
    /// After this many steps without progress, the scan uses a blocking read, because prefetched values may be evicted
    /// before they are used.
    private static let maximumStalls = 256

    let id: BackupID
    let scanID: Version
    private let initialCut: BackupCut?
    private(set) var tracker: ChangeTracker?
    /// The scan's position: all keys up to and including this one have been scanned.
    private var position: Key?
    private var hasReachedEnd = false
    private var queue = BackupQueue()
    private var failure: BackupReply.State?
    private var writesSinceStep = 0
    private var stallCount = 0
    /// The value of `Integrity.rangeCount` when the scan last had to wait for a page of keys. An increase shows that
    /// the integrity check is making progress.
    private var rangeCountAtLastWait = 0
    var maximumUnsentBytes: Int
    var rank: BackupRank
    /// The key of a corrupt record, which blocks the scan until it is repaired.
    var corruptKey: Key?

    init(
        _ request: BackupRequest, scanID: Version, cut: BackupCut, after position: Key?, rank: BackupRank,
        maximumUnsentBytes: Int
    ) {
        self.rank = rank
        self.maximumUnsentBytes = maximumUnsentBytes
        id = request.backupID
        self.scanID = scanID
        initialCut = request.pass == nil ? cut : nil
        tracker = request.pass.map(ChangeTracker.init)
        self.position = position
    }

    /// Whether the scan holds records or may still queue some.
    var isActive: Bool { failure == nil && (tracker != nil || !(hasReachedEnd && queue.isEmpty)) }

    /// Whether a write may have to read the record that it replaces.
    var needsOldValues: Bool { tracker == nil ? isActive : tracker?.cut != nil && tracker?.isPassFinished == false }

    var usage: BackupUsage {
        BackupUsage(
            id: id, rank: rank, changeBytes: tracker?.bytes ?? 0, queueBytes: queue.bytes,
            unsentBytes: queue.unsentBytes)
    }

    private var prefix: [UInt8] { id.prefix }

    /// Must be called before the key's record is replaced.
    mutating func recordWrite(
        _ key: Key, _ record: Record, replacing storedVersion: LookupResult<Version>, store: some ReplicaStore
    ) {
        guard failure == nil, key.bytes.starts(with: prefix) else { return }
        if let initialCut {
            preserveOldRecord(key, storedVersion, before: record.version, cut: initialCut, store: store)
        } else if !hasReachedEnd, isAheadOfScan(key) {
            writesSinceStep += 1
        } else if !key.isProbe {
            track(key, record, store: store)
        }
    }

    private mutating func track(_ key: Key, _ record: Record, store: some ReplicaStore) {
        if let cut = tracker?.cut {
            let change: ChangeTracker.Change? = tracker?[key]
            if record.version < cut {
                // The write completes a transaction from before the cut, or repairs a record.
                if let change, change.version > record.version { return fail(.lost) }
                tracker?.markSent(key)
                return queue.append(KeyRecord(key: key, record: record))
            }
            if let change, tracker?.isInPass(change) == true {
                if queue.unsentBytes < maximumUnsentBytes, let old = Self.record(key, change, store: store).value,
                    old.version == change.version
                {
                    tracker?.markSent(key)
                    queue.append(KeyRecord(key: key, record: old))
                } else {
                    dropCut()
                }
            }
        }
        tracker?.track(key, record)
    }

    /// Begins a pass that sends the changed keys as of `cut`. Returns `false` if the first copy is not finished.
    mutating func beginPass(cut: Version) -> Bool {
        guard failure == nil, hasReachedEnd, tracker != nil else { return false }
        tracker?.beginPass(cut: cut)
        return true
    }

    /// Frees the values that wait for the client, and tracks their keys instead. That costs the client another cut, but
    /// not its copy.
    mutating func dropCut() {
        guard tracker?.cut != nil else { return }
        for entry in queue.removeUnsent().reversed() where tracker?[entry.key] == nil {
            tracker?.track(entry.key, entry.record)
        }
        tracker?.beginPass(cut: nil)
    }

    /// Queues the key's current record if the scan still needs that record. Must be called before the record is
    /// replaced.
    /// - Parameters:
    ///   - storedVersion: the version that the store has for the key.
    ///   - version: the version of the record that will replace it.
    private mutating func preserveOldRecord(
        _ key: Key, _ storedVersion: LookupResult<Version>, before version: Version, cut: BackupCut,
        store: some ReplicaStore
    ) {
        // If the cut includes the new version, the write completes a transaction or repairs a record. The old record is
        // then not needed, because the scan reads the new record later.
        guard !hasReachedEnd, isAheadOfScan(key), !cut.includes(version) else { return }
        writesSinceStep += 1
        guard storedVersion.isDefinite else { return fail(.lost) }
        guard let old = storedVersion.value, cut.includes(old) else { return }
        guard queue.unsentBytes < maximumUnsentBytes else { return fail(.overflowed) }
        guard let record = store.record(of: key).value, record.version == old else { return fail(.lost) }
        enqueue(key, record)
    }

    /// Advances the scan, and returns the next records for the client.
    /// - Parameter keysToScan: the base number of keys to scan. Each write ahead of the scan since the last step adds
    ///   two, up to `maximumKeysPerStep`.
    /// - Parameter oldestUncommitted: the version of the oldest write that is not in the store yet, because its
    ///   transaction is not committed. The scan waits while the cut includes that write.
    mutating func step(
        _ request: BackupRequest, keysToScan: Int, oldestUncommitted: Version?, integrity: inout Integrity,
        store: some ReplicaStore
    ) -> BackupReply {
        if let failure { return BackupReply(failure) }
        let offset = request.cursor?.offset ?? 0
        // Fail only this request and keep the scan, because a delayed duplicate of an earlier request also fails this
        // check.
        guard queue.seek(to: offset, acknowledged: request.acknowledged) else { return BackupReply(.lost) }
        if let pass = request.pass, pass > tracker?.pass ?? .max {
            tracker?.pass = pass
            tracker?.beginPass(cut: nil)
        }
        let (positionBefore, rangesBefore, trackedBefore) = (position, rangeCountAtLastWait, tracker?.bytes)
        let awaitsTransaction: Bool = oldestUncommitted.map(isBeforeCut) == true
        if offset == queue.firstUnsentOffset, !awaitsTransaction {
            enqueueChanges(integrity: &integrity, store: store)
            // The scan has to outpace inserts, or it would follow them forever.
            advance(
                keys: min(Self.maximumKeysPerStep, keysToScan + 2 * writesSinceStep), integrity: &integrity,
                store: store)
            writesSinceStep = 0
        }
        let records = queue.read(from: offset)
        let next = BackupCursor(scan: scanID, offset: offset + UInt64(records.count))
        if hasReachedEnd, next.offset == queue.endOffset, tracker?.isPassFinished != false, !awaitsTransaction {
            guard queue.isEmpty else { return BackupReply(.scanned, records: records, next: next) }
            return BackupReply(.complete, next: next, cut: tracker?.cut)
        }
        // After a restart, no page can be verified until the integrity check has read the whole partition. That can
        // take minutes, so the check's progress counts as the scan's progress. Otherwise the client would give up.
        let isStalled: Bool =
            records.isEmpty && position == positionBefore && rangeCountAtLastWait <= rangesBefore
            && tracker?.bytes == trackedBefore
        return BackupReply(isStalled ? .waiting : .scanning, records: records, next: next)
    }

    private func isBeforeCut(_ version: Version) -> Bool {
        initialCut?.includes(version) ?? tracker?.cut.map { version < $0 } ?? false
    }

    /// Queues the next records of the pass. They are checked against the tracked versions, so no range is attested.
    private mutating func enqueueChanges(integrity: inout Integrity, store: some ReplicaStore) {
        for _ in 0..<Self.maximumKeysPerStep {
            guard queue.unsentBytes < Self.maximumBytesPerStep, let (key, change) = tracker?.next else { return }
            if let change {
                guard change.isTombstone || stallCount >= Self.maximumStalls || store.prefetch(key, value: true) else {
                    for later in tracker?.upcomingKeys(Self.readAheadKeys) ?? [] {
                        _ = store.prefetch(later, value: true)
                    }
                    return stallCount += 1
                }
                let lookup: LookupResult<Record> = Self.record(key, change, store: store)
                guard let record = check(lookup, of: key, is: change.version, integrity: &integrity, store: store)
                else { return }
                queue.append(KeyRecord(key: key, record: record))
            }
            tracker?.advance()
        }
    }

    private static func record(_ key: Key, _ change: ChangeTracker.Change, store: some ReplicaStore)
        -> LookupResult<Record>
    {
        change.isTombstone ? .found(Record(key: key, version: change.version, value: nil)) : store.record(of: key)
    }

    /// Returns the record if it has the expected version, and otherwise reports any corruption.
    private mutating func check(
        _ lookup: LookupResult<Record>, of key: Key, is version: Version, integrity: inout Integrity,
        store: some ReplicaStore
    ) -> Record? {
        switch lookup {
        case .found(let record) where record.version == version:
            stallCount = 0
            return record
        case .found, .absent: integrity.markCorrupt(store: store)
        case .corrupt: corruptKey = key
        case .unreadable: break
        }
        return nil
    }

    private mutating func advance(keys: Int, integrity: inout Integrity, store: some ReplicaStore) {
        var remaining = keys
        // Pages end at the boundaries of the ranges that `Integrity` verifies, so they are usually a little shorter
        // than requested.
        while remaining > keys / 2, !hasReachedEnd, queue.unsentBytes < Self.maximumBytesPerStep {
            guard case .intact(let page) = integrity.verify(after: position, keyCount: remaining, store: store) else {
                rangeCountAtLastWait = integrity.rangeCount
                return
            }
            guard enqueueRecords(page.entries, integrity: &integrity, store: store) else { return }
            position = page.next
            hasReachedEnd =
                page.next.map { !$0.bytes.starts(with: prefix) && prefix.lexicographicallyPrecedes($0.bytes) } ?? true
            remaining -= max(8, page.entries.count)
        }
    }

    /// Queues the records of these entries. Returns whether it processed all of them.
    private mutating func enqueueRecords(
        _ entries: [WalkPage.Entry], integrity: inout Integrity, store: some ReplicaStore
    )
        -> Bool
    {
        let pending = entries.filter {
            isAheadOfScan($0.key) && $0.key.bytes.starts(with: prefix) && initialCut?.includes($0.version) != false
        }
        for (index, entry) in pending.enumerated() {
            guard queue.unsentBytes < Self.maximumBytesPerStep else { return false }
            guard stallCount >= Self.maximumStalls || store.prefetch(entry.key, value: true) else {
                for later in pending[index...].prefix(Self.readAheadKeys) { _ = store.prefetch(later.key, value: true) }
                stallCount += 1
                return false
            }
            let lookup: LookupResult<Record> = store.record(of: entry.key)
            guard let record = check(lookup, of: entry.key, is: entry.version, integrity: &integrity, store: store)
            else { return false }
            enqueue(entry.key, record)
            position = entry.key
        }
        return true
    }

    private func isAheadOfScan(_ key: Key) -> Bool { position.map { $0 < key } ?? true }

    private mutating func enqueue(_ key: Key, _ record: Record) {
        let isLive: Bool = initialCut.map { record.isLive(at: $0.wallMilliseconds) } ?? !record.isTombstone
        if isLive, !key.isProbe { queue.append(KeyRecord(key: key, record: record)) }
    }

    mutating func fail(_ state: BackupReply.State) {
        (failure, queue, tracker) = (state, BackupQueue(), tracker.map { ChangeTracker(pass: $0.pass) })
    }
}
