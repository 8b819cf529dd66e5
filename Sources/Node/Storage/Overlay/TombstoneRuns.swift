import KVProtocols

/// Remembers key ranges (*runs*) in which scans have found only tombstones, so that later listings skip them.
///
/// Tombstones cannot be purged while a replica is down, and a listing of a queue's head would then read every finished
/// job. A run may be forgotten at any time, but must be split whenever a value is stored in it.
struct TombstoneRuns {
    /// The keys in `after < key <= through`.
    struct Run {
        var after: Key
        var through: Key
        var lastUse: UInt64
    }

    /// The number of runs of all partitions together, which take at most 9 MiB.
    private static let capacity: Int = 8_192

    let capacityPerPartition: Int
    /// Each partition's runs, which are disjoint and in ascending order.
    private(set) var runs: [[Run]]
    private var useCount: UInt64 = 0

    init(partitions: Int) {
        capacityPerPartition = max(1, Self.capacity / max(1, partitions))
        runs = Array(repeating: [], count: partitions)
    }

    /// The key after which a scan can continue instead of `key`, without missing a value.
    mutating func skip(in partition: Int, after key: Key) -> Key {
        let index: Int = firstIndex(in: partition, reaching: key)
        guard index < runs[partition].count, runs[partition][index].after <= key else { return key }
        useCount += 1
        runs[partition][index].lastUse = useCount
        return runs[partition][index].through
    }

    /// Records the range of a scan's step, if the step has found nothing but tombstones.
    mutating func record(_ step: ScanStep, of request: ScanRequest) {
        guard let through = step.resumeAfter, step.entries.allSatisfy({ $0.record?.isTombstone == true }) else {
            return
        }
        // The scan saw only keys with its prefix. These include all keys between two keys with the prefix.
        let start: Key? = request.after?.hasPrefix(request.prefix) == true ? request.after : step.entries.first?.key
        guard let start, start < through, through.hasPrefix(request.prefix) else { return }
        let partition = Int(request.partition.rawValue)
        let first: Int = firstIndex(in: partition, reaching: start)
        let touched: Range<Int> = runs[partition][first...].prefix { $0.after <= through }.indices
        useCount += 1
        var run = Run(after: start, through: through, lastUse: useCount)
        if let last = touched.last {
            run.after = min(start, runs[partition][first].after)
            run.through = max(through, runs[partition][last].through)
        }
        replace(touched, in: partition, with: [run])
    }

    /// Takes a key that has received a value out of its run.
    @inline(__always)
    mutating func exclude(_ key: Key, in partition: Int) {
        if !runs[partition].isEmpty { split(at: key, in: partition) }
    }

    mutating func forgetPartition(_ partition: Int) { runs[partition] = [] }

    private mutating func split(at key: Key, in partition: Int) {
        let index: Int = firstIndex(in: partition, reaching: key)
        guard index < runs[partition].count, runs[partition][index].after < key else { return }
        var (lower, upper) = (runs[partition][index], runs[partition][index])
        lower.through = key.predecessor ?? lower.after
        upper.after = key
        let parts: [Run] = lower.through < key ? [lower, upper] : [upper]
        replace(index..<index + 1, in: partition, with: parts.filter { $0.after < $0.through })
    }

    /// Replaces runs with at most one more, and evicts the least recently used run if necessary.
    private mutating func replace(_ range: Range<Int>, in partition: Int, with new: [Run]) {
        runs[partition].replaceSubrange(range, with: new)
        guard runs[partition].count > capacityPerPartition else { return }
        let oldest: Int? = runs[partition].enumerated().min { $0.element.lastUse < $1.element.lastUse }?.offset
        if let oldest { runs[partition].remove(at: oldest) }
    }

    /// The index of the first run that ends at or after `key`.
    private func firstIndex(in partition: Int, reaching key: Key) -> Int {
        var (low, high) = (0, runs[partition].count)
        while low < high {
            let middle: Int = (low + high) / 2
            if runs[partition][middle].through < key { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
