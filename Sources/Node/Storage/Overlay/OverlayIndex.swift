import KVProtocols

/// An ordered index of one partition's keys in one generation of the write buffer (`OverlayGeneration`), for scans.
///
/// The keys are kept in sorted runs. No call sorts or merges more than a few thousand keys, because sorting a full
/// write buffer would block the event loop.
struct OverlayIndex: Sendable {
    private static let maxUnsortedKeys: Int = 2_048
    private static let maxRunLength: Int = 16_384

    /// The sorted runs. No key is in two runs, but their key ranges may overlap. Each run is more than twice as long as
    /// the next, unless the two together would exceed `maxRunLength`.
    private(set) var runs: [[Key]] = []
    private var unsorted: [Key] = []

    /// Adds a key that is not in the index.
    mutating func add(_ key: Key) {
        unsorted.append(key)
        if unsorted.count >= Self.maxUnsortedKeys { sortNewKeys() }
    }

    /// The first `limit` keys after `after` that start with `prefix`.
    mutating func keys(after: Key?, prefix: [UInt8], limit: Int) -> [Key] {
        if !unsorted.isEmpty { sortNewKeys() }
        let lowest = Key(unchecked: prefix)
        var found: [Key] = []
        for run in runs {
            var (low, high) = (0, run.count)
            while low < high {
                let middle = (low + high) / 2
                let isBefore = run[middle] < lowest || after.map { run[middle] <= $0 } == true
                if isBefore { low = middle + 1 } else { high = middle }
            }
            let bound: Key? = found.count < limit ? nil : found.last
            let matches = run[low...].prefix(limit).prefix { key in
                key.hasPrefix(prefix) && bound.map { key < $0 } ?? true
            }
            guard !matches.isEmpty else { continue }
            found = Self.merge(found[...], matches)
            found.removeLast(max(0, found.count - limit))
        }
        return found
    }

    private mutating func sortNewKeys() {
        var run: [Key] = exchange(&unsorted, with: [])
        run.sort()
        while let last = runs.last, last.count <= 2 * run.count, last.count + run.count <= Self.maxRunLength {
            run = Self.merge(runs.removeLast()[...], run[...])
        }
        runs.append(run)
    }

    /// Merges two sorted runs. A key that is in both appears once.
    static func merge(_ left: ArraySlice<Key>, _ right: ArraySlice<Key>) -> [Key] {
        var merged: [Key] = []
        merged.reserveCapacity(left.count + right.count)
        var (leftIndex, rightIndex) = (left.startIndex, right.startIndex)
        while leftIndex < left.endIndex, rightIndex < right.endIndex {
            let order = OverlayKey.compare(left[leftIndex], right[rightIndex])
            merged.append(order <= 0 ? left[leftIndex] : right[rightIndex])
            if order <= 0 { leftIndex += 1 }
            if order >= 0 { rightIndex += 1 }
        }
        merged += left[leftIndex...]
        merged += right[rightIndex...]
        return merged
    }
}
