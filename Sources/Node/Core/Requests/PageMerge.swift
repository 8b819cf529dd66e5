import KVProtocols
import KVStorage

/// One page of live keys from several partitions, in key order.
///
/// The merge reads a few entries of each partition at a time, so that the cost is proportional to the page's limit, and
/// reads values only for the entries that it returns. The page ends early when it has enough bytes or has skipped many
/// deleted or corrupt records, because the node's other work waits for the merge.
struct PageMerge {
    private struct Cursor {
        let partition: PartitionID
        var after: Key?
        var isFullyScanned = false
        var buffered: ArraySlice<ScanPage.Entry> = []
    }

    private let request: ListRequest
    private let storage: NodeStorage
    private let mayBlock: Bool
    private let entriesPerScan: Int
    private var cursors: [Cursor]
    private var uncachedValueCount = 0
    /// The number of skipped keys whose purge has not been flushed. Scans omit such keys but still have to read them,
    /// so they count towards the limit on examined entries.
    private var purgedKeyCount: Int = 0

    private(set) var entries: [KeyRecord] = []
    /// The keys that were omitted because they have expired, with their expiry times in milliseconds since 1970.
    private(set) var expired: [Key: UInt64] = [:]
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
        maximumEntries: Int = PageLimits.maximumExaminedEntries
    ) {
        self.request = request
        self.storage = storage
        self.mayBlock = mayBlock
        entriesPerScan = min(64, request.limit * 2 / max(1, partitions.count) + 4)
        cursors = partitions.map { Cursor(partition: $0, after: request.after) }
        merge(wallTime: wallTime, maximumEntries: maximumEntries)
    }

    private mutating func merge(wallTime: UInt64, maximumEntries: Int) {
        var valueBytes = 0
        for examined in 0..<maximumEntries {
            guard examined == 0 || examined + purgedKeyCount < maximumEntries else { break }
            guard entries.count + uncachedValueCount < request.limit,
                corruptRecords.count < PageLimits.maximumCorruptRecords,
                // The sizes of values that missed the cache are unknown, so limit their number: many of them might not
                // fit into the page.
                uncachedValueCount < max(8, 2 * entries.count), fillCursors(), let (partition, entry) = popSmallest()
            else { break }
            if let found = entry.record {
                let isLive = !found.isTombstone && (found.expiresAt == 0 || found.expiresAt > wallTime)
                if !isLive, !found.isTombstone { expired[entry.key] = found.expiresAt }
                if isLive, !entry.key.isProbe, let record = request.values ? readRecord(partition, entry.key) : found {
                    valueBytes += record.value?.count ?? 0
                    if valueBytes > PageLimits.maximumValueBytes, !entries.isEmpty { return }
                    entries.append(KeyRecord(key: entry.key, record: record))
                }
            } else {
                recordFailure(partition, entry.key, StorageError(.damaged, "a listing found a corrupt record"))
            }
            resumeAfter = entry.key
        }
        if cursors.allSatisfy({ $0.buffered.isEmpty && $0.isFullyScanned }) { resumeAfter = nil }
    }

    private mutating func popSmallest() -> (PartitionID, ScanPage.Entry)? {
        var smallest: (index: Int, key: Key)?
        for index in cursors.indices {
            guard let key = cursors[index].buffered.first?.key, smallest.map({ key < $0.key }) ?? true else { continue }
            smallest = (index, key)
        }
        guard let index = smallest?.index else { return nil }
        return (cursors[index].partition, cursors[index].buffered.removeFirst())
    }

    /// Refills every cursor that has no buffered entries. Returns `false` if some entries are still being prefetched.
    private mutating func fillCursors() -> Bool {
        var isReady = true
        for index in cursors.indices where cursors[index].buffered.isEmpty && !cursors[index].isFullyScanned {
            guard let (entries, resumeAfter) = scanNextEntries(of: cursors[index]) else {
                isReady = false
                continue
            }
            (cursors[index].buffered, cursors[index].after, cursors[index].isFullyScanned) = (
                entries[...], resumeAfter, resumeAfter == nil
            )
            guard let resumeAfter else { continue }
            purgedKeyCount += max(0, entriesPerScan - entries.count)
            // All scanned keys were purged. A placeholder tombstone for the last of them lets the page end at that key.
            if entries.isEmpty {
                cursors[index].buffered = [
                    .init(key: resumeAfter, record: Record(key: resumeAfter, version: .zero, value: nil))
                ]
            }
        }
        return isReady
    }

    private mutating func scanNextEntries(of cursor: Cursor) -> (entries: [ScanPage.Entry], resumeAfter: Key?)? {
        let scan = ScanRequest(
            partition: cursor.partition, after: cursor.after, prefix: request.prefix, limit: entriesPerScan,
            values: false)
        // Each cache miss restarts the merge, so a partition that needs a second scan reads far ahead.
        let readAhead = cursor.after == request.after ? 2 * entriesPerScan : 512
        do {
            if mayBlock { return try storage.scanStep(scan) }
            return try storage.scanStepIfReady(scan, readAhead: readAhead)
        } catch {
            recordFailure(cursor.partition, nil, error)
            return ([], nil)
        }
    }

    private mutating func readRecord(_ partition: PartitionID, _ key: Key) -> Record? {
        guard mayBlock || storage.prefetch(partition, key, value: true, lane: .bulk) else {
            uncachedValueCount += 1
            return nil
        }
        do {
            return try storage.read(partition, key)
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
