import KVOperations
import KVProtocols
import KVRedisCommands

/// The committed writes that a full disk has no space for. Commands read them from memory and cannot change them, so
/// reads continue, and other keys can be deleted to make space.
final class PendingWrites {
    private let marker: WriteSetMarker
    private let layout: KeyLayout
    private let parts: Bytes
    /// In ascending order of keys.
    private let writes: [WriteSet.Write]

    init(_ marker: WriteSetMarker, _ writeSet: WriteSet?, in layout: KeyLayout) {
        (self.marker, self.layout, parts) = (marker, layout, layout.writeSet(marker.id))
        writes = marker.steps.flatMap { writeSet?.writes(of: $0) ?? [] }.sorted { $0.key < $1.key }
    }

    func matches(_ other: WriteSetMarker) -> Bool { other.id == marker.id && other.steps == marker.steps }

    /// Whether the record must stay as it is. The root's comparison covers such records.
    func freezes(_ key: Key) -> Bool { write(of: key) != nil || key.hasPrefix(parts) }

    /// Keeps the marker in a transaction that changes the root. An uncommitted marker is rewritten with every write,
    /// so that a late transaction cannot commit it afterwards.
    func keepingMarker(in writes: [WriteSet.Write], root: Bytes?) -> [WriteSet.Write] {
        let others: [WriteSet.Write] = writes.filter { $0.key != layout.root }
        guard others.count < writes.count || marker.steps.isEmpty && !writes.isEmpty else { return writes }
        return others + [
            (layout.root, RecordSet.Value(WriteSetMarker(id: marker.id, steps: marker.steps, root: root).stored))
        ]
    }

    /// The records of `base` as they will be once the writes are applied.
    func source(over base: any RecordSource, wall: UInt64) -> any RecordSource { Source(self, base, wall: wall) }

    private func write(of key: Key) -> WriteSet.Write? {
        writes[firstIndex { $0 >= key }...].first.flatMap { $0.key == key ? $0 : nil }
    }

    private func firstIndex(where isReached: (Key) -> Bool) -> Int {
        var range: Range<Int> = writes.indices
        while !range.isEmpty {
            let middle: Int = range.lowerBound + range.count / 2
            range = isReached(writes[middle].key) ? range.lowerBound..<middle : middle + 1..<range.upperBound
        }
        return range.lowerBound
    }

    private final class Source: RecordSource {
        private let pending: PendingWrites
        private let base: any RecordSource
        private let wall: UInt64

        init(_ pending: PendingWrites, _ base: any RecordSource, wall: UInt64) {
            (self.pending, self.base, self.wall) = (pending, base, wall)
        }

        func willWork(total: Int) throws { try base.willWork(total: total) }

        func read(_ keys: [Key]) throws -> [Record?] {
            // For WATCH, this version differs from that of every stored record and of every other write set.
            let version: Version = Version(ballot: Ballot(counter: 0, node: NodeID(0)), sequence: pending.marker.id)
            return try zip(keys, base.read(keys)).map { key, record in
                if key == pending.layout.root { return try root(record) }
                guard let write = pending.write(of: key) else { return record }
                return write.value.map { Record(key: key, version: version, value: $0.bytes, expiresAt: $0.expiresAt) }
            }
        }

        func scan(prefix: Bytes, after: Key?, limit: Int) throws -> (keys: [Key], reach: Key?) {
            let page: (keys: [Key], reach: Key?) = try base.scan(prefix: prefix, after: after, limit: limit)
            let start: Int = pending.firstIndex { key in
                !key.bytes.lexicographicallyPrecedes(prefix) && after.map { key > $0 } ?? true
            }
            let writes: ArraySlice<WriteSet.Write> = pending.writes[start...].prefix(limit).prefix {
                $0.key.hasPrefix(prefix)
            }
            let reach: Key? = [page.reach, writes.count == limit ? writes.last?.key : nil].compactMap { $0 }.min()
            let live: [Key] = writes.filter { $0.value.map { $0.expiresAt == 0 || $0.expiresAt > wall } == true }
                .map(\.key)
            let keys: [Key] = (page.keys.filter { pending.write(of: $0) == nil } + live).sorted()
                .filter { key in reach.map { key <= $0 } ?? true }
            return keys.count > limit ? (Array(keys[..<limit]), keys[limit - 1]) : (keys, reach)
        }

        private func root(_ record: Record?) throws -> Record {
            guard let record, let marker = record.value.flatMap(WriteSetMarker.init(stored:)), pending.matches(marker)
            else { throw LeaderSource.Interruption.needsWriteSet }
            return Record(key: pending.layout.root, version: record.version, value: marker.visibleRoot)
        }
    }
}
