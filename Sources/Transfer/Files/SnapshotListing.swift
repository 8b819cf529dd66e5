import KVProtocols
package import KVSnapshot

/// Sorts keys with a bounded amount of memory, and keeps as much of their values as the caller needs.
package final class SnapshotListing: RecordSink {
    package enum Values {
        case omitted
        /// Each value is replaced with a hash, which is comparable only within this process.
        case hashed
        case whole
    }

    let isFull = false
    private let sorter = RecordSorter(temporaryDirectory: ProcessEnvironment.temporaryDirectory, runBytes: 16 << 20)
    private let values: Values
    package private(set) var isEmpty = true

    init(_ values: Values) { self.values = values }

    /// Lists a snapshot's keys with a prefix, and verifies the rest of the snapshot.
    package convenience init(_ reader: inout SnapshotReader, prefix: [UInt8], values: Values) throws {
        self.init(values)
        while let frame = try reader.next() {
            try add(frame.filter { $0.key.hasPrefix(prefix) && !$0.record.isTombstone }, to: 0, counter: nil)
        }
    }

    func add(_ records: [SnapshotRecord], to partition: Int, counter: UInt64?) throws {
        isEmpty = isEmpty && records.allSatisfy(\.record.isTombstone)
        try sorter.add(records.map(shortened), to: partition, counter: counter)
    }

    func discard(_ partition: Int) { sorter.discard(partition) }

    /// Returns the next key in byte order. No key may be added afterwards.
    package func next() throws -> SnapshotRecord? { try sorter.next() }

    private func shortened(_ saved: SnapshotRecord) -> SnapshotRecord {
        guard values != .whole, let value = saved.record.value else { return saved }
        let hash: [UInt8] = values == .hashed ? withUnsafeBytes(of: SnapshotIndex.hash(value), Array.init) : []
        let record = Record(
            key: saved.key, version: saved.record.version, value: hash, expiresAt: saved.record.expiresAt)
        return SnapshotRecord(key: saved.key, record: record)
    }
}
