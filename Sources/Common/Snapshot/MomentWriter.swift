internal import KVProtocols

/// Writes a snapshot in format 2, in which later records replace earlier ones, as a stream. Not thread-safe.
///
/// The trailer has the totals of the final records. To compute them, the writer keeps 24 bytes for each record in
/// `storage`.
package struct MomentWriter {
    private struct KeyHash: Hashable {
        let hash: Int
        /// Extends `hash`, because a collision would make the totals wrong.
        let checksum: UInt32
    }

    private struct Summary: BitwiseCopyable {
        let keyHash: Int
        let keyChecksum: UInt32
        /// The length of the key and the value; 0 for a tombstone.
        let bytes: UInt32
        let content: UInt64

        init(_ entry: SnapshotRecord) {
            var crc = CRC32C()
            crc.update(entry.key.bytes)
            var hasher = Hasher()
            entry.key.bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
            (keyHash, keyChecksum) = (hasher.finalize(), crc.value)
            bytes = entry.record.value.map { UInt32(entry.key.bytes.count + $0.count) } ?? 0
            content = entry.record.value.map { SnapshotEnd.hash(entry.key, $0) } ?? 0
        }
    }

    private var frames: SnapshotWriter
    private let storage: any SnapshotStorage
    private var summaries = SnapshotRevisions<Range<Int>, KeyHash>()
    private var highestKeys: [Int: Key] = [:]

    /// Writes the snapshot's header.
    package init(_ head: SnapshotHead, storage: any SnapshotStorage, write: @escaping ([UInt8]) throws -> Void) throws {
        var head = head
        head.format = SnapshotFormat.momentVersion
        frames = try SnapshotWriter(head, write: write)
        self.storage = storage
    }

    /// Adds records of one partition. A record replaces any earlier one of its key, and a tombstone deletes the key.
    package mutating func add(_ records: [SnapshotRecord], to partition: Int) throws {
        // A key that is higher than all earlier ones replaces nothing, so a reader need not remember it.
        var (highest, newCount): (Key?, Int) = (highestKeys[partition], 0)
        for (index, entry) in records.enumerated() where highest.map({ $0 < entry.key }) ?? true {
            highest = entry.key
            if index == newCount { newCount += 1 }
        }
        highestKeys[partition] = highest
        try write(records[..<newCount], to: partition, kind: SnapshotFormat.FrameKind.keys)
        try write(records[newCount...], to: partition, kind: SnapshotFormat.FrameKind.changes)
    }

    /// Withdraws all records that were added to the partition.
    package mutating func discard(_ partition: Int) throws {
        guard highestKeys.removeValue(forKey: partition) != nil else { return }
        summaries.discard(partition)
        try frames.writeFrame(SnapshotFormat.FrameKind.discard, Self.bytes(of: partition))
    }

    /// Writes the trailer, and returns its totals.
    package mutating func finish() throws -> SnapshotEnd {
        var totals = SnapshotEnd()
        let identity: (Summary) -> KeyHash = { KeyHash(hash: $0.keyHash, checksum: $0.keyChecksum) }
        let load: (Range<Int>) throws -> [Summary] = { [storage] range in
            try storage.read(range).withUnsafeBytes { bytes in
                stride(from: 0, to: bytes.count, by: MemoryLayout<Summary>.stride).map {
                    bytes.loadUnaligned(fromByteOffset: $0, as: Summary.self)
                }
            }
        }
        while let batch = try summaries.next(identity: identity, load: load) {
            for summary in batch where summary.bytes > 0 {
                totals.records += 1
                totals.bytes += UInt64(summary.bytes)
                totals.content &+= summary.content
            }
        }
        try frames.writeTrailer(totals)
        return totals
    }

    private mutating func write(_ records: ArraySlice<SnapshotRecord>, to partition: Int, kind: UInt8) throws {
        guard !records.isEmpty else { return }
        let header: [UInt8] = Self.bytes(of: partition)
        var payload: [UInt8] = header
        for entry in records {
            let length: Int = entry.key.bytes.count + (entry.record.value?.count ?? 0)
            if payload.count > header.count, payload.count + length > SnapshotFormat.targetFrameBytes {
                try frames.writeFrame(kind, payload)
                payload.removeLast(payload.count - header.count)
            }
            SnapshotFormat.append(entry.key, entry.record, to: &payload)
        }
        try frames.writeFrame(kind, payload)
        let stored: Range<Int> = try storage.append(records.map(Summary.init).withUnsafeBytes { Array($0) })
        summaries.add(stored, to: partition, hasChanges: kind == SnapshotFormat.FrameKind.changes)
    }

    private static func bytes(of partition: Int) -> [UInt8] {
        [UInt8(truncatingIfNeeded: partition), UInt8(truncatingIfNeeded: partition >> 8)]
    }
}
