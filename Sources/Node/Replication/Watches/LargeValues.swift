import DequeModule
import KVProtocols

/// The large values of a `ChangeLog`'s entries. Only the newest stay in memory, because the store has the others until
/// their keys are written again. A few large writes therefore do not push changes out of the log.
struct LargeValues: Sendable {
    /// Values up to this size stay in their entries, so that `WatchedPrefixes` can keep them.
    static let threshold: Int = WatchedPrefixes.maximumBytes / 2

    private var sizes: [Version: Int] = [:]
    /// The values in memory, in ascending order of versions.
    private var kept: Deque<(version: Version, value: [UInt8])> = []
    private var keptBytes: Int = 0

    /// The size of this version's value; `nil` if it is not large.
    func size(of version: Version) -> Int? { sizes.isEmpty ? nil : sizes[version] }

    /// This version's value; `nil` if only the store has it.
    func value(of version: Version) -> [UInt8]? { kept.last { $0.version == version }?.value }

    /// Takes the record's value if it is large, and leaves an empty one.
    mutating func take(from record: inout Record) {
        guard let value = record.value, value.count > Self.threshold else { return }
        let version: Version = record.version
        record.value = []
        sizes[version] = value.count
        kept.insert((version, value), at: kept.lastIndex { $0.version < version }.map { $0 + 1 } ?? 0)
        keptBytes += value.count
    }

    /// Forgets the value of the log's oldest entry.
    mutating func removeOldest(_ version: Version) {
        guard sizes.removeValue(forKey: version) != nil, kept.first?.version == version else { return }
        keptBytes -= kept.removeFirst().value.count
    }

    /// Releases the oldest value in memory, as long as the total size exceeds the limit for that value's version.
    mutating func release(above limit: (Version) -> Int) {
        while let oldest = kept.first, keptBytes > limit(oldest.version) {
            keptBytes -= kept.removeFirst().value.count
        }
    }
}
