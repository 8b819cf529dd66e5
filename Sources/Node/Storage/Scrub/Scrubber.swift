import KVProtocols

/// Repeatedly reads every record of the backend, one page at a time and at a limited rate.
///
/// Without this scrub, a flipped bit in a record that no client reads would go unnoticed until the other replicas are
/// lost too, and a record missing from the disk would seem never to have existed. The scrubber changes nothing: it
/// reports corruption, and the node's core arranges the repair. The caller supplies the clock. The backend is only
/// read, which any thread may do while the flusher applies batches.
struct Scrubber {
    struct Limits: Sendable {
        /// The rate limit. Must be greater than 0.
        var bytesPerSecond: Int
        /// The minimum time from the beginning of one pass to the next, in milliseconds.
        var passIntervalMilliseconds: UInt64
    }

    enum Step: Equatable {
        case worked
        /// Nothing may be read for this number of milliseconds.
        case wait(UInt64)
        /// The backend is closed or poisoned.
        case ended
    }

    /// The fixed cost of reading one record, in bytes. The rate limit charges this cost plus the record's size, and so
    /// also limits the records per second. The value is about the number of bytes that a disk could have read in the
    /// same time.
    static let recordCost = 8 << 10
    private static let maximumPageRecords = 64
    private static let retryMilliseconds: UInt64 = 1_000

    private let backend: any StorageBackend
    private let limits: Limits
    private let seed: UInt64
    private let isFlushing: @Sendable () -> Bool
    private let report: @Sendable (StorageEvent) -> Void

    private var partition: Int
    private var lastScannedKey: Key?
    /// The partition's stored digest, read before its first page.
    private var storedDigestAtStart: [UInt8]?
    /// The digest of the records read so far in the partition; `nil` before the first page, and if the digest can't be
    /// compared.
    private var computedDigest: PartitionDigest?
    private var hasBegunPartition = false
    /// The number of entries that remain to be read one by one, because the page that contains them could not be read.
    private var remainingSingleReads = 0
    /// The average cost of a record on the last page.
    private var meanCost = Scrubber.recordCost
    /// The earliest time at which the rate limit allows further reading.
    private var nextReadAt: UInt64 = 0
    private var passStartedAt: UInt64?
    private var metricsAtPassStart = ScrubMetrics()
    private(set) var metrics = ScrubMetrics()

    /// - Parameters:
    ///   - firstPartition: the partition at which the first pass begins. A node picks it at random, so that frequent
    ///     restarts do not always leave out the same partition.
    ///   - seed: the seed of the hash function that the digests use.
    ///   - isFlushing: whether the backend may have new records without their updated digest, or vice versa.
    init(
        _ backend: any StorageBackend, partitions: Int, firstPartition: Int, seed: UInt64, limits: Limits,
        isFlushing: @escaping @Sendable () -> Bool, report: @escaping @Sendable (StorageEvent) -> Void
    ) {
        precondition(limits.bytesPerSecond > 0 && 0..<partitions ~= firstPartition)
        self.backend = backend
        self.limits = limits
        self.seed = seed
        self.isFlushing = isFlushing
        self.report = report
        partition = firstPartition
        metrics.partitions = partitions
        metricsAtPassStart = metrics
    }

    /// Reads one page if the rate limit allows it now. `now` is in milliseconds, by a monotonic clock.
    mutating func step(now: UInt64) -> Step {
        guard now >= nextReadAt else { return .wait(nextReadAt - now) }
        if passStartedAt == nil {
            passStartedAt = now
            metricsAtPassStart = metrics
        }
        do {
            if !hasBegunPartition { try beginPartition() }
            var cost: Int
            if remainingSingleReads > 0 {
                remainingSingleReads -= 1
                cost = try readSingleRecord(now: now)
            } else {
                cost = try readPage(now: now)
            }
            cost = max(cost, Scrubber.recordCost)
            nextReadAt = max(
                nextReadAt, now + UInt64((cost * 1000 + limits.bytesPerSecond - 1) / limits.bytesPerSecond))
            return .worked
        } catch {
            guard error.isTemporary else { return .ended }
            // An unavailable backend is not evidence of corruption, so the partition is read again later.
            (hasBegunPartition, lastScannedKey, remainingSingleReads) = (false, nil, 0)
            nextReadAt = now + Scrubber.retryMilliseconds
            return .wait(Scrubber.retryMilliseconds)
        }
    }

    // MARK: Reading

    private var partitionID: PartitionID { PartitionID(UInt16(partition)) }

    /// The number of records that the rate limit allows in an eighth of a second.
    private var pageLimit: Int {
        min(max(limits.bytesPerSecond / 8 / meanCost, 1), Scrubber.maximumPageRecords)
    }

    /// Reads and verifies the next page of the scan. Returns its cost in bytes.
    /// - Throws: `.poisoned`, `.closed`, or a temporary error.
    private mutating func readPage(now: UInt64) throws(StorageError) -> Int {
        let limit = pageLimit
        let page: ScanPage
        do throws(StorageError) {
            page = try backend.scan(ScanRequest(partition: partitionID, after: lastScannedKey, limit: limit))
        } catch {
            try throwIfUnavailable(error)
            // Only reading the entries one by one shows which key is corrupt.
            remainingSingleReads = limit
            return 0
        }
        var cost = 0
        for entry in page.entries {
            cost += Scrubber.recordCost + addToMetrics(entry.key, entry.record)
            if let record = entry.record, record.isIntact(for: entry.key) {
                computedDigest?.update(entry.key, from: nil, to: record.version, seed: seed)
            } else {
                computedDigest = nil
                _ = try readOrReportCorruption(entry.key)
            }
        }
        try checkLookups(of: page)
        if !page.entries.isEmpty { meanCost = cost / page.entries.count }
        try advance(page, now: now)
        return cost
    }

    /// Checks that a lookup finds each key of the scanned page. A corrupt inner node of the backend's tree can hide
    /// keys from lookups and prefix listings, even though a full scan returns them.
    private mutating func checkLookups(of page: ScanPage) throws(StorageError) {
        for entry in page.entries where entry.record?.isIntact(for: entry.key) == true {
            do throws(StorageError) {
                guard try backend.version(partitionID, entry.key) == nil else { continue }
                let request = ScanRequest(
                    partition: partitionID, after: lastScannedKey, limit: 2 * Scrubber.maximumPageRecords, values: false
                )
                report(.lookupFailed(entry.key, request))
                return
            } catch {
                try throwIfUnavailable(error)
                _ = try readOrReportCorruption(entry.key)
            }
        }
    }

    /// Finds the next key without reading its value, and then reads its record.
    private mutating func readSingleRecord(now: UInt64) throws(StorageError) -> Int {
        let page: ScanPage
        do throws(StorageError) {
            page = try backend.scan(ScanRequest(partition: partitionID, after: lastScannedKey, limit: 1, values: false))
        } catch {
            try throwIfUnavailable(error)
            // Not even the keys can be read, so the scrub cannot continue past this position.
            metrics.unreadable += 1
            report(.unreadable(partitionID, error))
            computedDigest = nil
            try finishPartition(now: now)
            return 0
        }
        var cost = 0
        if let key = page.entries.first?.key {
            let record = try readOrReportCorruption(key)
            cost = Scrubber.recordCost + addToMetrics(key, record)
            computedDigest?.update(key, from: nil, to: record?.version, seed: seed)
        }
        try advance(page, now: now)
        return cost
    }

    /// Reads a single record. A record that failed as part of a page may have been replaced or purged since, so it is
    /// reported as corrupt only if this read fails too.
    private mutating func readOrReportCorruption(_ key: Key) throws(StorageError) -> Record? {
        do throws(StorageError) {
            return try backend.read(partitionID, key)
        } catch {
            try throwIfUnavailable(error)
            computedDigest = nil
            metrics.corrupt += 1
            report(.corruptRecord(partitionID, key, error))
            return nil
        }
    }

    /// Counts the record, and returns the size of its key and value; 0 if there is no record.
    private mutating func addToMetrics(_ key: Key, _ record: Record?) -> Int {
        guard let record else { return 0 }
        let bytes = key.bytes.count + (record.value?.count ?? 0)
        metrics.records += 1
        metrics.bytes += UInt64(bytes)
        return bytes
    }

    private func throwIfUnavailable(_ error: StorageError) throws(StorageError) {
        if error.code == .poisoned || error.code == .closed || error.isTemporary { throw error }
    }

    // MARK: Passes

    private mutating func beginPartition() throws(StorageError) {
        hasBegunPartition = true
        do throws(StorageError) {
            _ = try backend.metadata(.partition(partitionID), StorageCheckpoint.stateName)
            if !isFlushing() { _ = try BackendRegister.readParts(backend, partitionID) }
        } catch {
            try throwIfUnavailable(error)
            report(.corruptState(partitionID, error))
        }
        computedDigest = PartitionDigest()
        storedDigestAtStart = try storedDigest()
    }

    /// Reads the partition's stored digest. An unreadable digest is not reported as corrupt, because it is recomputed
    /// when the data directory is opened.
    private mutating func storedDigest() throws(StorageError) -> [UInt8]? {
        do throws(StorageError) {
            return try backend.metadata(.partition(partitionID), StorageCheckpoint.digestName)
        } catch {
            try throwIfUnavailable(error)
            computedDigest = nil
            return nil
        }
    }

    /// Compares the stored digest with the digest computed from the records. If the stored digest did not change while
    /// the records were read, the computed digest must equal it, unless records are missing or have reappeared. A flush
    /// that begins after the `isFlushing` check can't affect the records already read.
    private mutating func compareDigests() throws(StorageError) {
        guard computedDigest != nil, !isFlushing() else { return report(.unverified(partitionID)) }
        let storedDigestAtEnd = try storedDigest()
        guard let computedDigest, storedDigestAtEnd == storedDigestAtStart else {
            return report(.unverified(partitionID))
        }
        // A missing digest means that the partition was never written.
        let expected =
            storedDigestAtEnd.map { $0.withUnsafeBytes { DigestCodec.decode($0) } } ?? .some(PartitionDigest())
        guard case .some(.some(let expected)) = expected else { return report(.unverified(partitionID)) }
        if expected != computedDigest { report(.inconsistent(partitionID)) }
    }

    private mutating func advance(_ page: ScanPage, now: UInt64) throws(StorageError) {
        if let last = page.entries.last, !page.isLast {
            lastScannedKey = last.key
        } else {
            try finishPartition(now: now)
        }
    }

    private mutating func finishPartition(now: UInt64) throws(StorageError) {
        try compareDigests()
        hasBegunPartition = false
        lastScannedKey = nil
        remainingSingleReads = 0
        partition = (partition + 1) % metrics.partitions
        metrics.partitionsDone += 1
        guard metrics.partitionsDone == metrics.partitions else { return }
        metrics.partitionsDone = 0
        metrics.passes += 1
        let startedAt = passStartedAt ?? now
        passStartedAt = nil
        nextReadAt = startedAt + limits.passIntervalMilliseconds
        report(
            .scrubbed(
                ScrubPass(
                    records: metrics.records - metricsAtPassStart.records,
                    bytes: metrics.bytes - metricsAtPassStart.bytes,
                    corrupt: metrics.corrupt - metricsAtPassStart.corrupt,
                    unreadable: metrics.unreadable - metricsAtPassStart.unreadable, milliseconds: now - startedAt)))
    }
}
