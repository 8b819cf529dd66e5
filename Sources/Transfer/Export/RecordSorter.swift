import KVProtocols
import KVSnapshot

/// Sorts the records of a `ClusterDownload` by key, with bounded memory: it writes sorted runs to a temporary file, and
/// merges them.
final class RecordSorter: RecordSink {
    private typealias Item = (entry: SnapshotRecord, partition: Int)

    /// Consecutive records of a run. They are loaded only when the merge reaches them, because a value can be large.
    private struct Block {
        let firstKey: Key
        let range: Range<Int>
        let partitions: [UInt16]
    }

    /// The unread part of a run. In both arrays, the next element is the last.
    private final class Run {
        let number: Int
        var blocks: [Block] = []
        var items: [Item] = []

        init(number: Int) { self.number = number }

        var nextKey: Key? { items.last?.entry.key ?? blocks.last?.firstKey }

        /// Of two records of a key, the later one is merged first.
        func precedes(_ other: Run) -> Bool {
            guard let key = nextKey, let otherKey = other.nextKey else { return false }
            return key == otherKey ? number > other.number : key < otherKey
        }
    }

    private static let blockBytes = 32 << 10

    let isFull = false
    private let runBytes: Int
    private let spool: Spool
    private var unsorted: [Item] = []
    private var unsortedBytes = 0
    private var runs: [Run] = []
    /// The first run whose records of a partition were not discarded.
    private var firstValidRun: [Int: Int] = [:]
    private var isMerging = false
    /// The runs that have records left. The last one has the next record.
    private var queue: [Run] = []
    private var previous: Key?

    init(temporaryDirectory: String, runBytes: Int = 32 << 20) {
        self.runBytes = runBytes
        spool = Spool(in: temporaryDirectory)
    }

    func add(_ records: [SnapshotRecord], to partition: Int, counter: UInt64?) throws {
        for entry in records {
            unsorted.append((entry, partition))
            unsortedBytes += Self.size(of: entry) + 128
            if unsortedBytes >= runBytes { try writeRun() }
        }
    }

    func discard(_ partition: Int) {
        unsorted.removeAll { $0.partition == partition }
        firstValidRun[partition] = runs.count
    }

    /// Returns the last record of the next key in key order, and skips tombstones. Nothing may be added afterwards.
    func next() throws -> SnapshotRecord? {
        if !exchange(&isMerging, with: true) {
            let last = Run(number: runs.count)
            last.items = takeSorted().reversed()
            queue = (runs + [last]).filter { $0.nextKey != nil }.sorted { $1.precedes($0) }
        }
        while let run = queue.popLast() {
            if run.items.isEmpty, let block = run.blocks.popLast() {
                let records: [SnapshotRecord] = try SnapshotRecord.decode(spool.read(block.range))
                run.items = zip(records, block.partitions).map { ($0, Int($1)) }.reversed()
            }
            guard let (entry, partition) = run.items.popLast() else { continue }
            requeue(run)
            guard entry.key != previous, run.number >= firstValidRun[partition, default: 0] else { continue }
            previous = entry.key
            if !entry.record.isTombstone { return entry }
        }
        return nil
    }

    func forEach(_ visit: (SnapshotRecord) throws -> Void) throws { while let entry = try next() { try visit(entry) } }

    private func requeue(_ run: Run) {
        guard run.nextKey != nil else { return }
        var (low, high) = (0, queue.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if run.precedes(queue[middle]) { low = middle + 1 } else { high = middle }
        }
        queue.insert(run, at: low)
    }

    /// Of two records of a key, the later one comes first.
    private func takeSorted() -> [Item] {
        defer { (unsorted, unsortedBytes) = ([], 0) }
        return unsorted.indices.sorted { one, other in
            let (key, otherKey): (Key, Key) = (unsorted[one].entry.key, unsorted[other].entry.key)
            return key == otherKey ? one > other : key < otherKey
        }.map { unsorted[$0] }
    }

    private func writeRun() throws {
        let run = Run(number: runs.count)
        var remaining: ArraySlice<Item> = takeSorted()[...]
        while let first = remaining.first {
            var (bytes, partitions): ([UInt8], [UInt16]) = ([], [])
            while let (entry, partition) = remaining.first,
                bytes.isEmpty || bytes.count + Self.size(of: entry) <= Self.blockBytes
            {
                entry.encode(to: &bytes)
                partitions.append(UInt16(partition))
                remaining.removeFirst()
            }
            run.blocks.append(Block(firstKey: first.entry.key, range: try spool.append(bytes), partitions: partitions))
        }
        run.blocks.reverse()
        runs.append(run)
    }

    private static func size(of entry: SnapshotRecord) -> Int {
        entry.key.bytes.count + (entry.record.value?.count ?? 0)
    }
}
