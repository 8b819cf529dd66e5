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

/// Reads a partition as of a `BackupCut` while writes continue, by copy-on-write.
///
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

    let requestID: UInt64
    let prefix: [UInt8]
    let scanID: Version
    private let cut: BackupCut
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
    private let maximumUnsentBytes: Int
    var rank: BackupRank
    /// The key of a corrupt record, which blocks the scan until it is repaired.
    var corruptKey: Key?

    init(
        _ request: BackupRequest, scanID: Version, cut: BackupCut, after position: Key?, rank: BackupRank,
        maximumUnsentBytes: Int
    ) {
        self.rank = rank
        self.maximumUnsentBytes = maximumUnsentBytes
        requestID = request.id
        prefix = request.prefix
        self.scanID = scanID
        self.cut = cut
        self.position = position
    }

    /// Whether the scan holds records or may still queue some.
    var isActive: Bool { failure == nil && !(hasReachedEnd && queue.isEmpty) }

    /// Queues the key's current record if the scan still needs that record. Must be called before the record is
    /// replaced.
    /// - Parameters:
    ///   - storedVersion: the version that the store has for the key.
    ///   - version: the version of the record that will replace it.
    mutating func preserveOldRecord(
        _ key: Key, _ storedVersion: LookupResult<Version>, before version: Version, store: some ReplicaStore
    ) {
        // If the cut includes the new version, the write completes a transaction or repairs a record. The old record is
        // then not needed, because the scan reads the new record later.
        guard failure == nil, !hasReachedEnd, isAheadOfScan(key), key.bytes.starts(with: prefix), !cut.includes(version)
        else {
            return
        }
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
        let (positionBefore, rangesBefore) = (position, rangeCountAtLastWait)
        if offset == queue.firstUnsentOffset, oldestUncommitted.map(cut.includes) != true {
            // The scan has to outpace inserts, or it would follow them forever.
            advance(
                keys: min(Self.maximumKeysPerStep, keysToScan + 2 * writesSinceStep), integrity: &integrity,
                store: store)
            writesSinceStep = 0
        }
        let records = queue.read(from: offset)
        let next = BackupCursor(scan: scanID, offset: offset + UInt64(records.count))
        if hasReachedEnd, next.offset == queue.endOffset {
            return BackupReply(queue.isEmpty ? .complete : .scanned, records: records, next: next)
        }
        // After a restart, no page can be verified until the integrity check has read the whole partition. That can
        // take minutes, so the check's progress counts as the scan's progress. Otherwise the client would give up.
        let isStalled = records.isEmpty && position == positionBefore && rangeCountAtLastWait <= rangesBefore
        return BackupReply(isStalled ? .waiting : .scanning, records: records, next: next)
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
            isAheadOfScan($0.key) && $0.key.bytes.starts(with: prefix) && cut.includes($0.version)
        }
        for (index, entry) in pending.enumerated() {
            guard queue.unsentBytes < Self.maximumBytesPerStep else { return false }
            guard stallCount >= Self.maximumStalls || store.prefetch(entry.key, value: true) else {
                for later in pending[index...].prefix(Self.readAheadKeys) { _ = store.prefetch(later.key, value: true) }
                stallCount += 1
                return false
            }
            switch store.record(of: entry.key) {
            case .found(let record) where record.version == entry.version:
                enqueue(entry.key, record)
                (position, stallCount) = (entry.key, 0)
            case .found, .absent:
                integrity.markCorrupt(store: store)
                return false
            case .corrupt:
                corruptKey = entry.key
                return false
            case .unreadable:
                return false
            }
        }
        return true
    }

    private func isAheadOfScan(_ key: Key) -> Bool { position.map { $0 < key } ?? true }

    private mutating func enqueue(_ key: Key, _ record: Record) {
        if record.isLive(at: cut.wallMilliseconds), !key.isProbe { queue.append(KeyRecord(key: key, record: record)) }
    }

    private mutating func fail(_ state: BackupReply.State) { (failure, queue) = (state, BackupQueue()) }
}
