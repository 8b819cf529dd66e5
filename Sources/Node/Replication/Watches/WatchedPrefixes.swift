import KVProtocols

/// Keeps the changes of watched key prefixes after a `ChangeLog` has dropped them, so that a burst of writes to other
/// keys does not make watchers miss changes.
struct WatchedPrefixes: Sendable {
    /// The maximum number of prefixes, which is limited because each dropped change is compared with every prefix.
    /// Watchers of further prefixes are served from the log alone.
    static let maximumPrefixes = 256
    static let maximumEntries = 256
    /// The limit for the total size of keys and values.
    static let maximumBytes = 64 << 10

    /// The watched prefixes, each with the time of its last watch request. For each prefix, `entries` has every dropped
    /// change whose version is newer than the prefix's `floor`.
    private var prefixes: [[UInt8]: (floor: Version, requestedAt: UInt64)] = [:]
    /// The dropped changes of the watched prefixes, in ascending order of versions.
    private var entries: [ChosenChange] = []
    private var bytes = 0
    /// The version of the newest change that the log has dropped. Older changes can be prepended to the log later and
    /// dropped a second time; `retainIfWatched` ignores those.
    private var newestDroppedVersion = Version.zero

    /// Records a watch request for the keys with this prefix.
    /// - Parameter logStart: the version at which the log starts.
    mutating func watch(_ prefix: [UInt8], logStart: Version, now: UInt64) {
        // A watcher of all keys would only displace the changes that other watchers need.
        guard !prefix.isEmpty else { return }
        if let index = prefixes.index(forKey: prefix) {
            prefixes.values[index].requestedAt = now
        } else if prefixes.count < Self.maximumPrefixes {
            prefixes[prefix] = (max(logStart, newestDroppedVersion), now)
        }
    }

    mutating func removePrefixes(unwatchedSince time: UInt64) {
        if prefixes.values.contains(where: { $0.requestedAt < time }) {
            prefixes = prefixes.filter { $0.value.requestedAt >= time }
        }
    }

    /// Receives the log's oldest change when the log drops it, and keeps the change if it has a watched prefix.
    /// - Parameter isLarge: whether `LargeValues` has taken the change's value.
    mutating func retainIfWatched(_ change: ChosenChange, isLarge: Bool) {
        guard change.record.version > newestDroppedVersion else { return }
        newestDroppedVersion = change.record.version
        guard prefixes.keys.contains(where: change.key.hasPrefix) else { return }
        guard !isLarge else { return raiseFloors(change) }
        entries.append(change)
        bytes += change.bytes
        guard entries.count > Self.maximumEntries || bytes > Self.maximumBytes else { return }
        var droppedCount = 0
        while entries.count - droppedCount > Self.maximumEntries * 3 / 4 || bytes > Self.maximumBytes * 3 / 4 {
            raiseFloors(entries[droppedCount])
            bytes -= entries[droppedCount].bytes
            droppedCount += 1
        }
        entries.removeFirst(droppedCount)
    }

    /// Records, for each prefix of the change's key, that its changes up to this version can no longer be reported.
    private mutating func raiseFloors(_ change: ChosenChange) {
        for prefix in prefixes.keys.filter(change.key.hasPrefix) {
            if let floor = prefixes[prefix]?.floor { prefixes[prefix]?.floor = max(floor, change.record.version) }
        }
    }

    /// Returns the changes of a prefix after `version` and up to the version at which the log starts; `nil` if a change
    /// may be missing.
    func changes(of prefix: [UInt8], after version: Version, upTo logStart: Version) -> [ChosenChange]? {
        guard prefixes.contains(where: { $0.value.floor <= version && prefix.starts(with: $0.key) }) else { return nil }
        return entries.filter {
            $0.record.version > version && $0.record.version <= logStart && $0.key.hasPrefix(prefix)
        }
    }
}

extension ChosenChange {
    /// The total size of the change's key and value.
    var bytes: Int { key.bytes.count + (record.value?.count ?? 0) }
}
