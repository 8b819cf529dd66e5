import KVOperations
import KVProtocols
import KVRedisCommands

/// The records as they will be once the `PendingWrites`, which are waiting for disk space, are applied.
///
/// A view serves one transaction. That transaction commits only if the database's root record is unchanged. The root
/// record holds the `WriteSetMarker`, so the same check validates the pending writes that were read.
final class PendingView: RecordSource {
    private let pending: PendingWrites
    private let base: any RecordSource
    private let layout: KeyLayout
    private let wallMilliseconds: UInt64
    private var root: (version: Version, marker: WriteSetMarker)?

    init(_ pending: PendingWrites, over base: any RecordSource, in layout: KeyLayout, wallMilliseconds: UInt64) {
        self.pending = pending
        self.base = base
        self.layout = layout
        self.wallMilliseconds = wallMilliseconds
    }

    /// Whether the key has a pending write. Valid only for a key that has been read.
    func isPending(_ key: Key) -> Bool { pendingWrite(of: key) != nil }

    /// Adjusts a transaction's writes so that the `WriteSetMarker` stays in the root record. A write to the root goes
    /// into the marker, and the marker records which pending writes are superseded. If the marker's write set is not
    /// committed, every transaction that writes also rewrites the marker. That changes the marker's version, so a
    /// delayed transaction cannot commit the write set afterwards.
    func keepingMarker(in writes: [WriteSet.Write]) throws -> [WriteSet.Write] {
        var marker: WriteSetMarker = try loadRoot().marker
        let nonRootWrites: [WriteSet.Write] = writes.filter { $0.key != layout.rootKey }
        let superseded: [PendingWrites.Write] = nonRootWrites.compactMap { pendingWrite(of: $0.key) }
        guard nonRootWrites.count < writes.count || !superseded.isEmpty || marker.steps.isEmpty && !writes.isEmpty
        else {
            return writes
        }
        for write in superseded { marker.supersede(write: write.index, of: write.step) }
        if let written = writes.first(where: { $0.key == layout.rootKey }) { marker.root = written.value?.bytes }
        return nonRootWrites + [(layout.rootKey, RecordSet.Value(marker.encoded))]
    }

    func checkMayContinue(totalWork: Int) throws { try base.checkMayContinue(totalWork: totalWork) }

    func read(_ keys: [Key]) throws -> [Record?] {
        let (rootVersion, marker): (Version, WriteSetMarker) = try loadRoot()
        // Give pending writes a synthetic version for WATCH. It must differ from the version of every stored record and
        // from that of every other write set.
        let version: Version = Version(ballot: Ballot(counter: 0, node: NodeID(0)), sequence: marker.id)
        return try zip(keys, base.read(keys)).map { key, record in
            if key == layout.rootKey { return Record(key: key, version: rootVersion, value: marker.visibleRoot) }
            guard let write = pendingWrite(of: key) else { return record }
            return write.value.map { Record(key: key, version: version, value: $0.bytes, expiresAt: $0.expiresAt) }
        }
    }

    func scan(prefix: Bytes, after: Key?, limit: Int) throws -> (keys: [Key], resumeAfter: Key?) {
        let marker: WriteSetMarker = try loadRoot().marker
        let page: (keys: [Key], resumeAfter: Key?) = try base.scan(prefix: prefix, after: after, limit: limit)
        let remainingWrites: ArraySlice<PendingWrites.Write> = pending.writes { key in
            !key.bytes.lexicographicallyPrecedes(prefix) && after.map { key > $0 } ?? true
        }
        let writes: ArraySlice<PendingWrites.Write> = remainingWrites.prefix(limit).prefix { $0.key.hasPrefix(prefix) }
        let pageEnd: Key? = [page.resumeAfter, writes.count == limit ? writes.last?.key : nil].compactMap { $0 }.min()
        let live: [Key] = writes.filter {
            marker.isPending(write: $0.index, of: $0.step) && $0.value?.isLive(at: wallMilliseconds) == true
        }.map(\.key)
        let keys: [Key] = (page.keys.filter { !isPending($0) } + live).sorted()
            .filter { key in pageEnd.map { key <= $0 } ?? true }
        return keys.count > limit ? (Array(keys[..<limit]), keys[limit - 1]) : (keys, pageEnd)
    }

    private func pendingWrite(of key: Key) -> PendingWrites.Write? {
        pending.write(of: key).flatMap { root?.marker.isPending(write: $0.index, of: $0.step) == true ? $0 : nil }
    }

    /// Returns the root's marker. The root is read only once, so that the transaction compares the marker that all
    /// reads were based on.
    private func loadRoot() throws -> (version: Version, marker: WriteSetMarker) {
        if let root { return root }
        guard let record = try base.read([layout.rootKey]).first ?? nil,
            let marker = record.value.flatMap(WriteSetMarker.init(encoded:)), pending.coversRemainingSteps(marker)
        else { throw LeaderSource.Interruption.hasUnfinishedWriteSet }
        root = (record.version, marker)
        return (record.version, marker)
    }
}
