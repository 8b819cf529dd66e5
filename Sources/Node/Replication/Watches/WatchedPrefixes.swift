import KVProtocols

/// Extends a `ChangeLog` into the past for the prefixes that are being watched, so that a burst of writes to other keys
/// does not make their watchers miss changes.
struct WatchedPrefixes: Sendable {
    /// Each dropped change is compared with every prefix. Watchers of further prefixes have only the log.
    static let maximumPrefixes = 256
    static let maximumEntries = 256
    /// The limit for the total size of keys and values.
    static let maximumBytes = 64 << 10

    /// `entries` has every dropped change of a prefix after its `floor`.
    private var prefixes: [[UInt8]: (floor: Version, askedAt: UInt64)] = [:]
    /// In ascending order of versions.
    private var entries: [ChosenChange] = []
    private var bytes = 0
    /// The newest change that the log has dropped. It may recover older ones, and drop them again.
    private var newest = Version.zero

    /// - Parameter floor: the log's floor.
    mutating func watch(_ prefix: [UInt8], floor: Version, now: UInt64) {
        // A watcher of all keys would only displace the changes that other watchers need.
        guard !prefix.isEmpty else { return }
        if let index = prefixes.index(forKey: prefix) {
            prefixes.values[index].askedAt = now
        } else if prefixes.count < Self.maximumPrefixes {
            prefixes[prefix] = (max(floor, newest), now)
        }
    }

    mutating func forget(unwatchedSince time: UInt64) {
        if prefixes.values.contains(where: { $0.askedAt < time }) {
            prefixes = prefixes.filter { $0.value.askedAt >= time }
        }
    }

    /// Receives the oldest change of the log when the log drops it.
    mutating func keep(_ change: ChosenChange) {
        guard change.record.version > newest else { return }
        newest = change.record.version
        guard prefixes.keys.contains(where: change.key.hasPrefix) else { return }
        guard change.bytes <= Self.maximumBytes / 2 else { return lose(change) }
        entries.append(change)
        bytes += change.bytes
        guard entries.count > Self.maximumEntries || bytes > Self.maximumBytes else { return }
        var dropped = 0
        while entries.count - dropped > Self.maximumEntries * 3 / 4 || bytes > Self.maximumBytes * 3 / 4 {
            lose(entries[dropped])
            bytes -= entries[dropped].bytes
            dropped += 1
        }
        entries.removeFirst(dropped)
    }

    private mutating func lose(_ change: ChosenChange) {
        for prefix in prefixes.keys.filter(change.key.hasPrefix) {
            if let floor = prefixes[prefix]?.floor { prefixes[prefix]?.floor = max(floor, change.record.version) }
        }
    }

    /// The changes of a prefix from after `version` up to the log's `floor`; `nil` if one may be missing.
    func changes(of prefix: [UInt8], after version: Version, upTo floor: Version) -> [ChosenChange]? {
        guard prefixes.contains(where: { $0.value.floor <= version && prefix.starts(with: $0.key) }) else { return nil }
        return entries.filter { $0.record.version > version && $0.record.version <= floor && $0.key.hasPrefix(prefix) }
    }
}

extension ChosenChange {
    /// The size of its key and value.
    var bytes: Int { key.bytes.count + (record.value?.count ?? 0) }
}
