internal import KVProtocols

/// The unflushed keys of one partition in order, so that a page of a scan doesn't sort all of them. It is built by the
/// first scan and dropped at the end of each flush.
struct OverlayIndex {
    /// Two disjoint sorted runs. New keys are merged into the short one, which is merged into the long one rarely.
    private var long: [Key]
    private var short: [Key] = []
    private var unsorted: [Key] = []

    /// - Parameter runs: each in ascending order; they may share keys.
    init(_ runs: [[Key]]) { long = runs.reduce([]) { Self.merge($0[...], $1[...]) } }

    /// Adds a key that is not in the index.
    mutating func add(_ key: Key) { unsorted.append(key) }

    /// The first `limit` keys after `after` that start with `prefix`.
    mutating func keys(after: Key?, prefix: [UInt8], limit: Int) -> [Key] {
        if !unsorted.isEmpty {
            short = Self.merge(short[...], unsorted.sorted()[...])
            unsorted = []
        }
        if short.count * short.count > 64 * long.count { (long, short) = (Self.merge(long[...], short[...]), []) }
        let lowest = Key(unchecked: prefix)
        func matches(_ run: [Key]) -> ArraySlice<Key> {
            var (low, high) = (0, run.count)
            while low < high {
                let middle = (low + high) / 2
                let isBefore = run[middle] < lowest || after.map { run[middle] <= $0 } == true
                if isBefore { low = middle + 1 } else { high = middle }
            }
            return run[low...].prefix(limit).prefix { $0.hasPrefix(prefix) }
        }
        return Array(Self.merge(matches(long), matches(short)).prefix(limit))
    }

    private static func merge(_ left: ArraySlice<Key>, _ right: ArraySlice<Key>) -> [Key] {
        var merged: [Key] = []
        merged.reserveCapacity(left.count + right.count)
        var (one, other) = (left.startIndex, right.startIndex)
        while one < left.endIndex, other < right.endIndex {
            let order = OverlayKey.compare(left[one], right[other])
            merged.append(order <= 0 ? left[one] : right[other])
            if order <= 0 { one += 1 }
            if order >= 0 { other += 1 }
        }
        return merged + left[one...] + right[other...]
    }
}
