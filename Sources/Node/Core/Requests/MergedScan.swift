import KVProtocols
import KVStorage

/// The entries of several partitions in key order, without values. Known runs of tombstones are skipped.
///
/// It reads a few entries of each partition at a time, so that the cost is proportional to the entries that are taken.
struct MergedScan {
    private struct Cursor {
        /// The request for the partition's next entries.
        var request: ScanRequest
        var readAhead: Int
        var isFullyScanned: Bool = false
        var buffered: [ScanPage.Entry] = []
        var position: Int = 0
    }

    private static let maximumEntriesPerScan: Int = 256
    /// The length of a scan that follows a seek. It is short, because the next group is probably large too.
    private static let entriesAfterSeek: Int = 2

    private let storage: NodeStorage
    private let mayBlock: Bool
    private var cursors: [Cursor]
    /// The next key of each cursor that has buffered entries, in descending order.
    private var heads: [(key: Key, cursor: Int)] = []
    /// The cursors that must be refilled before the next entry is known.
    private var drained: [Int]
    /// The entries that replace or add to the stored ones, in descending order.
    private var withheld: [(partition: PartitionID, entry: ScanPage.Entry)]
    private var steps: [ListingStep] = []

    /// The number of entries that were taken, plus those that cost time without being returned: keys whose purge has
    /// not been flushed, and one for each partition in which a group was skipped.
    private(set) var examinedCount: Int = 0
    /// The partitions whose scan failed. Their remaining entries are missing.
    private(set) var failures: [(partition: PartitionID, error: StorageError)] = []

    /// - Parameter mayBlock: if `false`, a read that would be slow only starts a prefetch, and ends the scan.
    /// - Parameter withheld: records of these partitions that take precedence over the stored ones.
    init(
        _ partitions: [PartitionID], _ request: ListRequest, storage: NodeStorage, mayBlock: Bool,
        withheld: [PartitionID: [Key: Record]]
    ) {
        self.withheld = []
        for (partition, records) in withheld {
            for (key, record) in records where key.hasPrefix(request.prefix) && request.after.map({ $0 < key }) != false
            {
                var header: Record = record
                if !header.isTombstone { header.value = [] }
                self.withheld.append((partition, ScanPage.Entry(key: key, record: header)))
            }
        }
        self.withheld.sort { $0.entry.key > $1.entry.key }
        self.storage = storage
        self.mayBlock = mayBlock
        // Most partitions then need one scan: it covers their mean share of the page and two standard deviations.
        let share: Int = request.limit / max(1, partitions.count)
        let limit: Int = min(64, share + Int(2 * Double(share).squareRoot()) + 4)
        cursors = partitions.map {
            let scan = ScanRequest(
                partition: $0, after: request.after, prefix: request.prefix, limit: limit, values: false)
            return Cursor(request: scan, readAhead: 2 * limit)
        }
        drained = Array(cursors.indices)
        steps.reserveCapacity(cursors.count)
    }

    var isAtEnd: Bool { heads.isEmpty && drained.isEmpty && withheld.isEmpty }

    /// Takes the reads so far, in order of partition and then of key.
    mutating func takeSteps() -> [ListingStep] {
        steps.sort { $0.request.partition < $1.request.partition }
        return exchange(&steps, with: [])
    }

    /// Takes the entry with the smallest key. Returns `nil` at the end, or if entries are being prefetched.
    mutating func next() -> (partition: PartitionID, entry: ScanPage.Entry)? {
        if !drained.isEmpty { drained = drained.filter { !refill($0) } }
        guard drained.isEmpty else { return nil }
        guard let key = withheld.last?.entry.key, key <= heads.last?.key ?? key else { return nextStored() }
        if key == heads.last?.key { _ = nextStored() } else { examinedCount += 1 }
        return withheld.popLast()
    }

    private mutating func nextStored() -> (partition: PartitionID, entry: ScanPage.Entry)? {
        guard let index = heads.popLast()?.cursor else { return nil }
        let entry: ScanPage.Entry = cursors[index].buffered[cursors[index].position]
        cursors[index].position += 1
        examinedCount += 1
        enqueue(index)
        return (cursors[index].request.partition, entry)
    }

    /// Skips all keys up to and including `last`, by seeking.
    mutating func skip(through last: Key) {
        while let key = withheld.last?.entry.key, key <= last { withheld.removeLast() }
        var behind: [Int] = exchange(&drained, with: [])
        while let head = heads.last, head.key <= last { behind.append(heads.removeLast().cursor) }
        for index in behind {
            examinedCount += 1
            let wasUnused: Bool = cursors[index].position <= 1
            let skipped: Int = cursors[index].buffered[cursors[index].position...].prefix { $0.key <= last }.count
            cursors[index].position += skipped
            if let after = cursors[index].request.after, after < last {
                cursors[index].request.after = last
                if wasUnused { (cursors[index].request.limit, cursors[index].readAhead) = (Self.entriesAfterSeek, 16) }
            }
            enqueue(index)
        }
    }

    private mutating func enqueue(_ index: Int) {
        guard cursors[index].position < cursors[index].buffered.count else {
            if !cursors[index].isFullyScanned { drained.append(index) }
            return
        }
        let key: Key = cursors[index].buffered[cursors[index].position].key
        var (low, high) = (0, heads.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if key < heads[middle].key { low = middle + 1 } else { high = middle }
        }
        heads.insert((key, index), at: low)
    }

    /// Reads a cursor's next entries. Returns `false` if they are being prefetched.
    private mutating func refill(_ index: Int) -> Bool {
        let request: ScanRequest = cursors[index].request
        var step: (entries: [ScanPage.Entry], resumeAfter: Key?) = ([], nil)
        do {
            let readAhead: Int? = mayBlock ? nil : cursors[index].readAhead
            guard let ready = try storage.listingStep(request, readAhead: readAhead) else { return false }
            steps.append(ready)
            step = (ready.entries, ready.resumeAfter)
        } catch {
            failures.append((request.partition, error))
        }
        if let end = step.resumeAfter {
            examinedCount += max(0, request.limit - step.entries.count)
            // All scanned keys were purged. A placeholder tombstone for the last of them lets a page end at that key.
            if step.entries.isEmpty {
                step.entries = [.init(key: end, record: Record(key: end, version: .zero, value: nil))]
            }
        }
        (cursors[index].buffered, cursors[index].position) = (step.entries, 0)
        (cursors[index].request.after, cursors[index].isFullyScanned) = (step.resumeAfter, step.resumeAfter == nil)
        cursors[index].request.limit = min(2 * request.limit, Self.maximumEntriesPerScan)
        // Each cache miss restarts the merge, so a partition that needs a second scan reads far ahead.
        cursors[index].readAhead = 512
        if !step.entries.isEmpty { enqueue(index) }
        return true
    }
}
