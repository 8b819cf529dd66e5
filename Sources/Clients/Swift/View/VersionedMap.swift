internal import KVProtocols

/// A map whose keys only move to newer versions, regardless of the order in which listings and repeated events arrive.
struct VersionedMap: Sendable {
    /// The estimated memory overhead of each key.
    private static let overheadBytes = 128

    private(set) var entries: [[UInt8]: Entry] = [:]
    private(set) var bytes = 0
    /// The deletions after which an older put may still arrive, each with the stream that last delivered it.
    private var tombstones: [[UInt8]: (version: Version, stream: Int)] = [:]

    var tombstoneCount: Int { tombstones.count }

    static func size(key: String, value: [UInt8]?) -> Int { key.utf8.count + (value?.count ?? 0) + overheadBytes }

    /// Returns whether the entries changed.
    @discardableResult mutating func put(_ entry: Entry) -> Bool {
        let key = Array(entry.key.utf8)
        if let known = entries[key]?.version ?? tombstones[key]?.version, known >= entry.version { return false }
        tombstones[key] = nil
        bytes += Self.size(key: entry.key, value: entry.value)
        if let old = entries.updateValue(entry, forKey: key) { bytes -= Self.size(key: old.key, value: old.value) }
        return true
    }

    /// Returns whether the entries changed.
    mutating func apply(_ change: Change, from stream: Int) -> Bool {
        if change.kind == .put {
            return put(
                Entry(key: change.key, value: change.value ?? [], version: change.version, expiresAt: change.expiresAt))
        }
        let key = Array(change.key.utf8)
        if let known = entries[key]?.version ?? tombstones[key]?.version, known > change.version { return false }
        tombstones[key] = (change.version, stream)
        guard let old = entries.removeValue(forKey: key) else { return false }
        bytes -= Self.size(key: old.key, value: old.value)
        return true
    }

    /// Removes the tombstones that `stream` delivered. A stream's position is past its own deletions, but not
    /// necessarily past those of an earlier stream.
    mutating func forgetDeletions(of stream: Int) { tombstones = tombstones.filter { $0.value.stream != stream } }
}
