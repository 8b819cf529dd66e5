import KVProtocols
import KVReplication

/// The watchers that share one `WatchFeed`. They are grouped by the key or prefix that they watch (their scope), so
/// that a change costs nothing for the watchers that it does not match.
final class FeedWatchers {
    private final class Group {
        var watchers: [Watcher] = []
        var matchedChanges: [ChosenChange] = []
    }

    let feed: WatchFeed
    private var groups: [WatchScope: Group] = [:]
    /// Each watcher's index in its group.
    private var indexByWatcher: [Int: Int] = [:]
    private var prefixCountByLength: [Int: Int] = [:]

    init(_ feed: WatchFeed) { self.feed = feed }

    var isEmpty: Bool { indexByWatcher.isEmpty }
    var all: [Watcher] { groups.values.flatMap(\.watchers).sorted { $0.id < $1.id } }

    func add(_ watcher: Watcher) {
        let group: Group = groups[watcher.scope] ?? Group()
        if groups.updateValue(group, forKey: watcher.scope) == nil { adjustPrefixCount(watcher.scope, 1) }
        indexByWatcher[watcher.id] = group.watchers.count
        group.watchers.append(watcher)
    }

    func remove(_ watcher: Watcher) {
        guard let group = groups[watcher.scope], let indexInGroup = indexByWatcher.removeValue(forKey: watcher.id)
        else {
            return
        }
        let last: Watcher = group.watchers.removeLast()
        if last !== watcher {
            group.watchers[indexInGroup] = last
            indexByWatcher[last.id] = indexInGroup
        }
        guard group.watchers.isEmpty else { return }
        groups[watcher.scope] = nil
        adjustPrefixCount(watcher.scope, -1)
    }

    private func adjustPrefixCount(_ scope: WatchScope, _ delta: Int) {
        guard !scope.isExactKey else { return }
        let count: Int = prefixCountByLength[scope.prefix.count, default: 0] + delta
        prefixCountByLength[scope.prefix.count] = count == 0 ? nil : count
    }

    /// Calls `body` once for each scope that matches some of the changes, with those changes and the scope's watchers.
    func distribute(_ changes: [ChosenChange], _ body: ([ChosenChange], [Watcher]) -> Void) {
        var matchedGroups: [Group] = []
        func match(_ change: ChosenChange, _ prefix: [UInt8], isKey: Bool) {
            guard
                let group = groups[
                    WatchScope(prefix: prefix, isExactKey: isKey, includesValues: feed.scope.includesValues)]
            else {
                return
            }
            if group.matchedChanges.isEmpty { matchedGroups.append(group) }
            group.matchedChanges.append(change)
        }
        let lengths: [Int] = prefixCountByLength.keys.sorted()
        for change in changes {
            match(change, change.key.bytes, isKey: true)
            for length in lengths where length <= change.key.bytes.count {
                match(change, Array(change.key.bytes.prefix(length)), isKey: false)
            }
        }
        for group in matchedGroups { body(exchange(&group.matchedChanges, with: []), group.watchers) }
    }
}
