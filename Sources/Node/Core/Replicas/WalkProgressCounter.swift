import KVProtocols
import KVReplication

/// Counts the keys that a walk has passed. A walk is the scan in which a leader compares a partition's versions with
/// another replica, key by key. The walk itself knows only its position, so the count comes from the pages that the
/// store returned. Confined to the core's thread.
///
/// The count is for display only. If two walks overlap, as at a leader change, the count may be wrong until the next
/// walk begins.
final class WalkProgressCounter {
    private var passedKeyCount: UInt64 = 0
    private var pageStart: Key?
    private var page: [WalkPage.Entry] = []

    /// Records a page that the store returned.
    /// - Parameter after: the key after which the page starts; `nil` for the first page of a walk, which resets the
    ///   count.
    func recordPage(_ page: WalkPage, after: Key?) {
        if let after {
            // Do not count the keys twice if the same page is read again.
            if after != self.pageStart { passedKeyCount += UInt64(count(upTo: after)) }
        } else {
            passedKeyCount = 0
        }
        self.pageStart = after
        self.page = page.entries
    }

    /// The number of keys that the walk has passed, in the digest buckets that it covers.
    func keyCount(passedBy walk: WalkPosition) -> UInt64 {
        if walk.isFinished { return passedKeyCount + UInt64(page.count) }
        guard let position = walk.after else { return 0 }
        return passedKeyCount + (position == pageStart ? 0 : UInt64(count(upTo: position)))
    }

    /// The number of the page's entries up to and including `key`. The entries are in ascending order.
    private func count(upTo key: Key) -> Int {
        var (low, high) = (0, page.count)
        while low < high {
            let middle = (low + high) / 2
            if key < page[middle].key { high = middle } else { low = middle + 1 }
        }
        return low
    }
}

extension Heartbeat.Progress {
    /// Uses the exact count of keys that a walk has passed, and estimates the rest from the node's mean partition size
    /// and mean record size.
    /// - Parameters:
    ///   - passed: the number of keys that the walk has passed.
    ///   - nodeKeys: the number of keys in all partitions on the node.
    init(passed: UInt64, walk: WalkPosition, nodeKeys: UInt64, nodeBytes: UInt64, partitions: Int) {
        let share = Double(walk.buckets.nonzeroBitCount) / Double(PartitionDigest.bucketCount)
        let expected = Double(nodeKeys) / Double(max(1, partitions)) * share
        let remainingKeys = walk.isFinished ? 0 : max(0, expected - Double(passed))
        let meanRecordBytes = nodeKeys == 0 ? 0 : Double(nodeBytes) / Double(nodeKeys)
        self.init(
            keys: passed, keysLeft: Heartbeat.Progress.roundedCount(remainingKeys),
            bytes: Heartbeat.Progress.roundedCount(Double(passed) * meanRecordBytes),
            bytesLeft: Heartbeat.Progress.roundedCount(remainingKeys * meanRecordBytes))
    }

    private static func roundedCount(_ number: Double) -> UInt64 {
        number < 9e15 ? UInt64(max(0, number).rounded()) : 9_000_000_000_000_000
    }
}
