import KVProtocols

/// The keys that a watcher covers, or that a feed covers. A feed (`WatchFeed`) fetches changes from the leaders once
/// for several watchers.
struct WatchScope: Hashable, Sendable {
    let prefix: [UInt8]
    /// Whether only the key that equals `prefix` matches.
    var isExactKey: Bool = false
    let includesValues: Bool

    func matches(_ key: Key) -> Bool { isExactKey ? key.bytes == prefix : key.hasPrefix(prefix) }

    /// The indexes of the partitions that can hold the keys, in a cluster with `count` partitions.
    func partitions(outOf count: Int) -> Range<Int> {
        guard isExactKey else { return Slot.partitions(matching: prefix, of: count) }
        let only = Int(Key(unchecked: prefix).partition(of: count).rawValue)
        return only..<only + 1
    }
}

extension WatchScope {
    /// If at least this many feeds have a prefix in common with a new watcher, the watcher gets a feed for that whole
    /// prefix.
    private static let minimumFeedsPerSharedPrefix: Int = 16

    /// Returns the scope of the feed that a new watcher of this scope should use, when no feed has exactly this scope.
    ///
    /// While there are fewer than `maximumExactFeeds` feeds, the result is this scope. Beyond that, the result may be a
    /// shorter prefix that several watchers share, so that a node has about `2 * maximumExactFeeds` feeds at most. A
    /// wider feed also receives changes that no watcher needs, so the result is the longest prefix that is either an
    /// existing feed's prefix or common to many feeds.
    func feedScope(among feeds: some Collection<WatchScope>, maximumExactFeeds: Int) -> WatchScope {
        guard feeds.count >= maximumExactFeeds else { return self }
        var commonPrefixLengths: [Int] = []
        var prefixLength: Int = 0
        for feed in feeds where feed.includesValues == includesValues {
            let length: Int = zip(feed.prefix, prefix).lazy.prefix { $0 == $1 }.count { _ in true }
            commonPrefixLengths.append(length)
            if !feed.isExactKey, length == feed.prefix.count { prefixLength = max(prefixLength, length) }
        }
        if feeds.count < 2 * maximumExactFeeds {
            prefixLength = max(
                prefixLength,
                commonPrefixLengths.sorted(by: >).dropFirst(Self.minimumFeedsPerSharedPrefix - 1).first ?? 0)
            if prefixLength == 0 { return self }
        }
        return WatchScope(prefix: Array(prefix.prefix(prefixLength)), includesValues: includesValues)
    }
}
