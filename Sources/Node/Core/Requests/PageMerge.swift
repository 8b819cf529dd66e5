import KVProtocols
import KVReplication
import KVStorage
import KVPeers

/// One page of live keys from several partitions, in key order.
///
/// Values are read only for the entries that are returned. The page ends early when it has enough bytes or has skipped
/// many deleted or corrupt records, because the node's other work waits for the merge.
struct PageMerge {
    private let request: ListRequest
    private let storage: NodeStorage
    private let mayBlock: Bool
    /// The writes of uncommitted transactions that the page includes, although they are not stored yet.
    let withheld: [PartitionID: [Key: Record]]
    private var uncachedValueCount = 0

    private(set) var entries: [KeyRecord] = []
    /// The records that were omitted because they have expired, without their values.
    private(set) var expired: [KeyRecord] = []
    /// The reads, in order of partition and then of key, for `ScanVerifier`.
    private(set) var steps: [ListingStep] = []
    /// The partitions in which a lookup contradicted the scan.
    private(set) var inconsistentPartitions: Set<PartitionID> = []
    /// The key up to which the page is complete; `nil` if no keys follow.
    private(set) var resumeAfter: Key?
    /// Partitions that could not be read completely. This includes partitions with a corrupt record, until it has been
    /// repaired: the page omits the record, which would otherwise imply that its key does not exist.
    private(set) var incompletePartitions: [PartitionID] = []
    private(set) var corruptRecords: [(partition: PartitionID, key: Key, error: StorageError)] = []
    private(set) var failures: [(partition: PartitionID, error: StorageError)] = []

    /// Builds the page. Unless `mayBlock` is set, a read that would be slow only starts a prefetch, and the page is
    /// then invalid. The caller must check `Prefetcher.hasMisses`, and discard the page if it is `true`.
    init(
        _ partitions: [PartitionID], _ request: ListRequest, storage: NodeStorage, wallTime: UInt64, mayBlock: Bool,
        maximumEntries: Int = PageLimits.maximumExaminedEntries, withheld: [PartitionID: [Key: Record]] = [:]
    ) {
        self.withheld = withheld
        self.request = request
        self.storage = storage
        self.mayBlock = mayBlock
        var scan = MergedScan(partitions, request, storage: storage, mayBlock: mayBlock, withheld: withheld)
        merge(&scan, wallTime: wallTime, maximumEntries: maximumEntries)
        steps = scan.takeSteps()
        for (partition, error) in scan.failures { recordFailure(partition, nil, error) }
    }

    /// The reply to the node that requested the page.
    /// - Parameter unavailable: the partitions whose entries may be uncommitted. The recipient removes those entries.
    func reply(unavailable: Set<PartitionID>, partitionCount: Int) -> PeerReply {
        var (sent, trimmed): ([KeyRecord], TrimmedParts) = (entries, TrimmedParts())
        if request.trimming.countsOnly {
            trimmed.keyCount = entries.count {
                unavailable.isEmpty || !unavailable.contains($0.key.partition(of: partitionCount))
            }
            sent = []
        } else if let length = request.trimming.valueBytes {
            trimmed.valueSizes = entries.map { $0.record.value?.count ?? 0 }
            for index in sent.indices {
                sent[index].record.value = sent[index].record.value.map { Array($0.prefix(length)) }
            }
        }
        return .list(sent, resumeAfter: resumeAfter, unavailable: unavailable.sorted(), trimmed)
    }

    /// Shortens the page so that it does not cover `key`. Returns `false`, and changes nothing, if it would then cover
    /// no key at all.
    mutating func end(before key: Key) -> Bool {
        guard let last = (entries + expired).lazy.map(\.key).filter({ $0 < key }).max() else { return false }
        entries.removeAll { $0.key > last }
        resumeAfter = last
        return true
    }

    private mutating func merge(_ scan: inout MergedScan, wallTime: UInt64, maximumEntries: Int) {
        var valueBytes = 0
        while scan.examinedCount < maximumEntries, entries.count + uncachedValueCount < request.limit,
            corruptRecords.count < PageLimits.maximumCorruptRecords, expired.count < PageLimits.maximumExpiredRecords,
            // The sizes of values that missed the cache are unknown, so limit their number: many of them might not fit
            // into the page.
            uncachedValueCount < max(8, 2 * entries.count), let (partition, entry) = scan.next()
        {
            if let end = request.trimming.end, entry.key >= end { return resumeAfter = nil }
            var reached: Key = entry.key
            if let header = liveHeader(of: entry, in: partition, wallTime: wallTime) {
                if let group = entry.key.group(
                    delimiter: request.trimming.delimiter, prefixLength: request.prefix.count)
                {
                    entries.append(KeyRecord(key: entry.key, record: header))
                    reached = max(reached, Key.greatest(withPrefix: group))
                    scan.skip(through: reached)
                } else if let record = request.values ? readRecord(partition, entry.key, scanned: header) : header {
                    valueBytes += record.value?.count ?? 0
                    if valueBytes > PageLimits.maximumValueBytes, !entries.isEmpty { return }
                    entries.append(KeyRecord(key: entry.key, record: record))
                }
            }
            resumeAfter = reached
        }
        if scan.isAtEnd { resumeAfter = nil }
    }

    /// The entry's record without its value; `nil` if the listing must omit the key.
    private mutating func liveHeader(of entry: ScanPage.Entry, in partition: PartitionID, wallTime: UInt64) -> Record? {
        guard let header = entry.record else {
            recordFailure(partition, entry.key, StorageError(.damaged, "a listing found a corrupt record"))
            return nil
        }
        // A scan without values verifies no checksum. A lookup does, and finds a garbled tombstone flag.
        guard entry.isIntactTombstone == header.isTombstone || readRecord(partition, entry.key, scanned: header) != nil,
            !header.isTombstone
        else { return nil }
        guard header.expiresAt == 0 || header.expiresAt > wallTime else {
            expired.append(KeyRecord(key: entry.key, record: header))
            return nil
        }
        return entry.key.isProbe ? nil : header
    }

    private mutating func readRecord(_ partition: PartitionID, _ key: Key, scanned: Record) -> Record? {
        if let record = withheld[partition]?[key] { return record }
        guard mayBlock || storage.prefetch(partition, key, value: true, lane: .bulk) else {
            uncachedValueCount += 1
            return nil
        }
        do {
            let record: Record? = try storage.read(partition, key)
            if record?.version != scanned.version || record?.isTombstone != scanned.isTombstone {
                inconsistentPartitions.insert(partition)
            }
            return record
        } catch {
            recordFailure(partition, key, error)
            return nil
        }
    }

    private mutating func recordFailure(_ partition: PartitionID, _ key: Key?, _ error: StorageError) {
        if !incompletePartitions.contains(partition) { incompletePartitions.append(partition) }
        if let key, error.code == .damaged {
            corruptRecords.append((partition, key, error))
        } else {
            failures.append((partition, error))
        }
    }
}
