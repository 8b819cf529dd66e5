import DequeModule
import KVProtocols

/// Holds each prefetched read from the time that it is requested until shortly after it completes.
///
/// A prefetched record never hides a newer write: keys are fetched only while they have no unflushed write, and the
/// next write of a key removes its entry, whether or not the read has finished.
struct PrefetchCache {
    static let maximumBytes = 16 << 20
    static let maximumEntries = 32_768
    /// The maximum number of flushed changes that are patched into a partition's prefetched scan pages. Sorting more
    /// would block the event loop. Larger flushes are rare, so the pages are fetched again instead.
    private static let maximumPatchedChanges: Int = 8_192

    private var lookups: [[OverlayKey: Fetch]]
    private var pages: [PrefetchedPages]
    /// The completed reads, oldest first, each with the size of its response and the time at which it expires. The
    /// responses of the first `evictedCount` entries have been dropped to free memory. Those entries stay listed so
    /// that callers read the backend directly, instead of endlessly prefetching data that does not fit into the cache.
    private var completed: Deque<(fetch: Fetch, bytes: Int, until: UInt64)> = []
    private var evictedCount = 0
    private(set) var bytes = 0
    /// The number of reads that were added and have not expired, including unfinished and invalidated reads.
    private var fetchCount = 0

    init(partitions: Int) {
        lookups = Array(repeating: [:], count: partitions)
        pages = Array(repeating: PrefetchedPages(), count: partitions)
    }

    var isEmpty: Bool { fetchCount == 0 }

    @inline(__always)
    func lookup(_ partition: PartitionID, _ key: Key) -> Fetch? {
        isEmpty ? nil : lookups[Int(partition.rawValue)][OverlayKey(key)]
    }

    mutating func page(for request: ScanRequest) -> PrefetchedPages.Lookup {
        request.values ? .missing : pages[Int(request.partition.rawValue)].findPage(for: request)
    }

    mutating func add(_ fetch: Fetch) {
        fetchCount += 1
        switch fetch.read {
        case .record(let partition, let key), .version(let partition, let key):
            lookups[Int(partition.rawValue)][OverlayKey(key)] = fetch
        case .page(let request):
            pages[Int(request.partition.rawValue)].add(fetch, for: request)
        }
    }

    mutating func complete(_ fetch: Fetch, with response: BackendRead.Response, keptUntil until: UInt64) {
        while bytes > Self.maximumBytes { evictOldest() }
        fetch.finish(with: response)
        let size = response.bytes
        completed.append((fetch, size, until))
        bytes += size
    }

    mutating func expire(now: UInt64) {
        while let first = completed.first, now >= first.until || completed.count > Self.maximumEntries {
            if evictedCount == 0 { evictOldest() }
            switch first.fetch.read {
            case .record(let partition, let key), .version(let partition, let key):
                if lookup(partition, key) === first.fetch { lookups[Int(partition.rawValue)][OverlayKey(key)] = nil }
            case .page(let request):
                pages[Int(request.partition.rawValue)].remove(first.fetch, for: request)
            }
            completed.removeFirst()
            (evictedCount, fetchCount) = (evictedCount - 1, fetchCount - 1)
            if isEmpty { removeAll() }
        }
    }

    mutating func removeAll() { self = PrefetchCache(partitions: pages.count) }

    private mutating func evictOldest() {
        let oldest = completed[evictedCount]
        oldest.fetch.response = nil
        bytes -= oldest.bytes
        evictedCount += 1
    }

    // MARK: Writes

    @inline(__always)
    mutating func invalidateKey(_ partition: Int, _ key: Key) {
        if !isEmpty { lookups[partition][OverlayKey(key)] = nil }
    }

    /// Forgets all reads of the partition.
    mutating func invalidatePartition(_ partition: Int) {
        (lookups[partition], pages[partition]) = ([:], PrefetchedPages())
    }

    /// Patches the changes of a completed flush into the prefetched scan pages. Must be called before the flushed
    /// generation is removed from the write buffer.
    mutating func applyFlush(_ generation: OverlayGeneration) {
        for partition in generation.changedPartitions where !pages[partition].isEmpty {
            guard generation.partitions[partition].entries.count <= Self.maximumPatchedChanges else {
                pages[partition] = PrefetchedPages()
                continue
            }
            let changes = generation.partitions[partition].sorted().map { item -> (Key, OverlayEntry) in
                let (key, entry) = (item.key, item.entry)
                guard case .record(var record) = entry, record.value != nil else { return (key.key, entry) }
                record.value = []
                return (key.key, .record(record))
            }
            if !changes.isEmpty { pages[partition].recordFlush(changes) }
        }
    }
}
