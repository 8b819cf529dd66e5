import KVProtocols
import KVReplication
import KVStorage

/// Divides the core's time between requests and the replicas' integrity scans, which read one page of keys at a time.
/// The budget is measured in scan time rather than in pages, so a slow backend is scanned slowly.
struct IntegrityScheduler {
    /// The maximum number of pages in one time slice. Without this limit, a slice might not end if its scans fail
    /// without taking measurable time.
    private static let maximumPages = 256

    private let clock: NodeClock
    private var urgent: [PartitionID] = []
    private var background: [PartitionID] = []
    private var nextUrgentScanAt: UInt64 = 0
    private var nextBackgroundScanAt: UInt64 = 0
    /// The round-robin index into the queue of partitions, so that an unreadable partition does not block the rest.
    private var roundRobinIndex = 0
    /// The time slice that is waiting for its page to be prefetched, if any. The wait counts as scan time, because the
    /// prefetch occupies the disk.
    private var suspendedSlice: (began: UInt64, fetches: [Fetch])?

    init(clock: NodeClock) { self.clock = clock }

    var isIdle: Bool { urgent.isEmpty && background.isEmpty }

    /// Replaces the list of outstanding work.
    mutating func plan(_ work: some Sequence<(PartitionID, IntegrityWork)>) {
        (urgent, background) = ([], [])
        for (partition, work) in work {
            if work == .urgent { urgent.append(partition) }
            if work == .background { background.append(partition) }
        }
        if isIdle { suspendedSlice = nil }
    }

    /// Scans for one time slice, if one is due. Scans that a request waits for get up to 80% of the time. Background
    /// scans get 2% while clients are served, and a third otherwise.
    /// - Parameter scan: scans one page, and returns the partition's remaining work and the reads that the scan waits
    ///   for.
    mutating func run(hasNoClientLoad: Bool, scan: (PartitionID) -> (IntegrityWork, [Fetch])) {
        var now = clock.monotonicNanoseconds()
        let isUrgent = !urgent.isEmpty
        guard
            suspendedSlice?.fetches.allSatisfy(\.isDone)
                ?? (now >= (isUrgent ? nextUrgentScanAt : nextBackgroundScanAt))
        else { return }
        if suspendedSlice == nil { roundRobinIndex += 1 }
        let began = suspendedSlice.take()?.began ?? now
        let sliceNanoseconds: UInt64 = isUrgent ? 8_000_000 : hasNoClientLoad ? 3_000_000 : 300_000
        var queue = isUrgent ? urgent : background
        for _ in 0..<Self.maximumPages where !queue.isEmpty {
            let (work, fetches) = scan(queue[roundRobinIndex % queue.count])
            if work == .none { queue.remove(at: roundRobinIndex % queue.count) }
            if !fetches.isEmpty { suspendedSlice = (began, fetches) }
            now = clock.monotonicNanoseconds()
            guard suspendedSlice == nil, now - began < sliceNanoseconds else { break }
        }
        if isUrgent {
            (urgent, nextUrgentScanAt) = (queue, now + (now - began) / 4)
        } else {
            (background, nextBackgroundScanAt) = (
                queue, now + min((now - began) * (hasNoClientLoad ? 2 : 49), 5_000_000_000)
            )
        }
    }
}
