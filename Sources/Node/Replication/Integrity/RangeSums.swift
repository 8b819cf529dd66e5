import KVProtocols

/// A replica's digest, subdivided into checksums of short key ranges. Scanning one range shows whether the backend
/// still returns exactly the keys and versions that were stored in that range.
///
/// The sums are in memory only. A replica starts with one range, whose sum is the total of the replica's durable
/// digest. Writes update the sums, and scans split ranges that have grown. A sum is never trusted merely because it was
/// computed from the backend's results: the pieces that are split off a range stay provisional until the sums of all
/// pieces add up to the sum of that range.
struct RangeSums: Sendable {
    enum VerificationResult {
        /// The verified keys and versions of one or more consecutive ranges. The page's `next` is the upper bound of
        /// the last range.
        case intact(WalkPage)
        /// The range is too long to verify in one step. `verifyOrSplit` continues the verification.
        case pending
        /// A range is corrupt. `upTo` is its inclusive upper bound; `nil` for the last range.
        case corrupt(upTo: Key?)
        case unreadable
    }

    private struct KeyRange: Sendable {
        enum State { case trusted, provisional, corrupt }

        /// The inclusive upper bound; `nil` for the last range.
        let upperBound: Key?
        /// A copy of the first bytes of `upperBound`, so that a search need not fetch a key from memory at every step.
        let upperBoundSortPrefix: KeySortPrefix
        var sum: UInt64
        /// The estimated number of keys in the range, which is used to size scans.
        var count: Int
        var state: State

        init(upperBound: Key?, sum: UInt64, count: Int, state: State = .trusted) {
            self.upperBound = upperBound
            self.sum = sum
            self.count = count
            self.state = state
            upperBoundSortPrefix = KeySortPrefix(upperBound?.bytes ?? [])
        }
    }

    private var ranges: [KeyRange]
    private let keysPerRange: Int
    /// Whether a range may be too long to verify in one step.
    private(set) var needsSplitting = false

    var count: Int { ranges.count }

    /// The most keys that one call scans.
    private var scanLimit: Int { 16 * keysPerRange }

    init(total: UInt64, keysPerRange: Int) {
        ranges = [KeyRange(upperBound: nil, sum: total, count: 0)]
        self.keysPerRange = max(1, keysPerRange)
    }

    /// Accounts for a write that changed the digest by `delta` and the number of records by `countDelta`. O(log
    /// ranges).
    mutating func recordWrite(_ key: Key, delta: UInt64, countDelta: Int) {
        let index = index(containing: key)
        ranges[index].sum &+= delta
        ranges[index].count += countDelta
        if ranges[index].count >= scanLimit, ranges[index].state == .trusted { needsSplitting = true }
    }

    /// The exclusive lower bound of the key's range.
    func start(ofRangeWith key: Key) -> Key? { lowerBound(of: index(containing: key)) }

    /// Verifies the range that contains the keys just after `key`, and further ranges up to a total of about `keyCount`
    /// keys.
    mutating func verify(after key: Key?, keyCount: Int, store: some ReplicaStore) -> VerificationResult {
        let index = index(after: key)
        let isBeingSplit = ranges[index].state == .provisional || followsProvisional(index)
        return isBeingSplit ? .pending : scan(index, keyCount: keyCount, store: store)
    }

    /// Like `verify`, but also continues splitting a long range. It skips the provisional pieces, so the returned page
    /// may omit the first keys after `key`.
    mutating func verifyOrSplit(after key: Key?, keyCount: Int, store: some ReplicaStore) -> VerificationResult {
        var index = index(after: key)
        while ranges[index].state == .provisional { index += 1 }
        return scan(index, keyCount: keyCount, store: store)
    }

    /// Takes one step of splitting a long range. Returns `nil` if no range needs splitting. Cost: O(ranges) and one
    /// scan.
    mutating func splitNext(store: some ReplicaStore) -> VerificationResult? {
        let next = ranges.indices.first { index in
            ranges[index].state == .trusted && (ranges[index].count >= scanLimit || followsProvisional(index))
        }
        needsSplitting = next != nil
        return next.map { scan($0, keyCount: 0, store: store) }
    }

    // MARK: - Scanning

    private mutating func scan(_ index: Int, keyCount: Int, store: some ReplicaStore) -> VerificationResult {
        guard ranges[index].state != .corrupt else { return .corrupt(upTo: ranges[index].upperBound) }
        let expected = followsProvisional(index) ? scanLimit : max(keyCount, ranges[index].count + 1, 1)
        let limit = min(scanLimit, expected)
        switch store.versions(after: lowerBound(of: index), through: ranges[index].upperBound, limit: limit) {
        case .found(let page) where covers(page, index): return compare(page, from: index, seed: store.digestSeed)
        case .found where limit < scanLimit: return scan(index, keyCount: scanLimit, store: store)
        case .found(let page): return splitOff(page.entries, from: index, seed: store.digestSeed)
        case .corrupt: return markCorrupt(index)
        case .absent, .unreadable: return .unreadable
        }
    }

    /// Whether the page extends to the end of the range at `index`.
    private func covers(_ page: WalkPage, _ index: Int) -> Bool {
        guard let pageEnd = page.next else { return true }
        return ranges[index].upperBound.map { $0 <= pageEnd } ?? false
    }

    /// Compares the page with the checksums of the ranges that the page covers, and stops at the first range that
    /// differs.
    private mutating func compare(_ page: WalkPage, from first: Int, seed: UInt64) -> VerificationResult {
        var (end, verifiedCount) = (first, 0)
        while end < ranges.count, ranges[end].state == .trusted, covers(page, end) {
            let upperBound = ranges[end].upperBound
            let entries = page.entries[verifiedCount...].prefix { entry in upperBound.map { entry.key <= $0 } ?? true }
            guard isAscending(entries, in: end), Self.sum(entries, seed: seed) == ranges[end].sum else { break }
            ranges[end].count = entries.count
            (end, verifiedCount) = (end + 1, entries.endIndex)
        }
        guard end > first else { return markCorrupt(first) }
        resolveProvisional(before: first, as: .trusted)
        let verified = WalkPage(entries: Array(page.entries[..<verifiedCount]), next: ranges[end - 1].upperBound)
        let isTooCoarse = ranges[first..<end].contains { $0.count > 2 * keysPerRange }
        if isTooCoarse || end - first > 2 * verifiedCount / keysPerRange + 1 {
            ranges.replaceSubrange(first..<end, with: pieces(of: verified, .trusted, seed: seed))
        }
        return .intact(verified)
    }

    private mutating func splitOff(_ entries: [WalkPage.Entry], from index: Int, seed: UInt64) -> VerificationResult {
        guard let pageEnd = entries.last?.key, isAscending(entries[...], in: index) else { return markCorrupt(index) }
        let pieces = pieces(of: WalkPage(entries: entries, next: pageEnd), .provisional, seed: seed)
        for piece in pieces { ranges[index].sum &-= piece.sum }
        ranges.insert(contentsOf: pieces, at: index)
        needsSplitting = true
        return .pending
    }

    private mutating func markCorrupt(_ index: Int) -> VerificationResult {
        ranges[index].state = .corrupt
        resolveProvisional(before: index, as: .corrupt)
        return .corrupt(upTo: ranges[index].upperBound)
    }

    /// Sets the state of the provisional pieces that were split off a range, once the range's remainder has been
    /// checked.
    private mutating func resolveProvisional(before remainder: Int, as state: KeyRange.State) {
        var index = remainder
        while followsProvisional(index) {
            index -= 1
            ranges[index].state = state
        }
    }

    private func pieces(of page: WalkPage, _ state: KeyRange.State, seed: UInt64) -> [KeyRange] {
        stride(from: 0, to: max(1, page.entries.count), by: keysPerRange).map { start in
            let entries = page.entries[start...].prefix(keysPerRange)
            return KeyRange(
                upperBound: entries.endIndex == page.entries.count ? page.next : entries.last?.key,
                sum: Self.sum(entries, seed: seed), count: entries.count, state: state)
        }
    }

    private static func sum(_ entries: ArraySlice<WalkPage.Entry>, seed: UInt64) -> UInt64 {
        entries.reduce(0) { $0 &+ PartitionDigest.hash($1.key, $1.version, seed: seed) }
    }

    private func isAscending(_ entries: ArraySlice<WalkPage.Entry>, in index: Int) -> Bool {
        if let bound = lowerBound(of: index), let first = entries.first, first.key <= bound { return false }
        return entries.indices.dropFirst().allSatisfy { entries[$0 - 1].key < entries[$0].key }
    }

    // MARK: - Locating ranges

    private func lowerBound(of index: Int) -> Key? { index > 0 ? ranges[index - 1].upperBound : nil }

    private func followsProvisional(_ index: Int) -> Bool { index > 0 && ranges[index - 1].state == .provisional }

    private func index(containing key: Key) -> Int {
        var (low, high) = (0, ranges.count - 1)
        let keyPrefix = KeySortPrefix(key.bytes)
        while low < high {
            // `middle` is never the last range, which has no upper bound.
            let middle = (low + high) / 2
            let isBefore: Bool =
                ranges[middle].upperBoundSortPrefix.precedes(keyPrefix) ?? ranges[middle].upperBound.map { $0 < key }
                ?? false
            if isBefore { low = middle + 1 } else { high = middle }
        }
        return low
    }

    private func index(after key: Key?) -> Int {
        guard let key else { return 0 }
        let index = index(containing: key)
        return ranges[index].upperBound == key ? index + 1 : index
    }
}
