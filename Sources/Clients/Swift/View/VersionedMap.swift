internal import KVProtocols

/// The entries of a live view. A key only ever moves to a newer version, regardless of the order in which listed
/// entries and repeated watch events arrive.
struct VersionedMap: Sendable {
    /// The estimated memory overhead of each key.
    private static let overheadBytes = 128

    private(set) var entries: [[UInt8]: Entry] = [:]
    private(set) var totalBytes = 0
    /// The deleted keys for which an older put may still arrive, with the versions of their deletions. The watch's
    /// streams are numbered, one for each connection, and `stream` is the one that last delivered the deletion.
    private var tombstones: [[UInt8]: (version: Version, stream: Int)] = [:]

    var tombstoneCount: Int { tombstones.count }

    static func size(key: String, value: [UInt8]?) -> Int { key.utf8.count + (value?.count ?? 0) + overheadBytes }

    /// Stores the entry unless the map has the same or a newer version of its key. Returns whether the entries changed.
    @discardableResult mutating func put(_ entry: Entry) -> Bool {
        let key = Array(entry.key.utf8)
        if let storedVersion = entries[key]?.version ?? tombstones[key]?.version, storedVersion >= entry.version {
            return false
        }
        tombstones[key] = nil
        totalBytes += Self.size(key: entry.key, value: entry.value)
        if let old = entries.updateValue(entry, forKey: key) { totalBytes -= Self.size(key: old.key, value: old.value) }
        return true
    }

    /// Applies a change from the watch stream with the number `stream`, unless the change is outdated. Returns whether
    /// the entries changed.
    mutating func apply(_ change: Change, fromStream stream: Int) -> Bool {
        if change.kind == .put {
            return put(
                Entry(key: change.key, value: change.value ?? [], version: change.version, expiresAt: change.expiresAt))
        }
        let key = Array(change.key.utf8)
        if let storedVersion = entries[key]?.version ?? tombstones[key]?.version, storedVersion > change.version {
            return false
        }
        tombstones[key] = (change.version, stream)
        guard let old = entries.removeValue(forKey: key) else { return false }
        totalBytes -= Self.size(key: old.key, value: old.value)
        return true
    }

    /// Removes the tombstones that `stream` delivered, because that stream has moved past these deletions. Tombstones
    /// from an earlier stream stay, because `stream` may not have reached their deletions yet, and could still deliver
    /// an older put.
    mutating func removeTombstones(fromStream stream: Int) {
        tombstones = tombstones.filter { $0.value.stream != stream }
    }
}
