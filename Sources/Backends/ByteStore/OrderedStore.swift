import KVProtocols
import Synchronization

/// Implements `RawStore`, which is a set of key-value maps, on top of one `ByteStore`, by prefixing each key with the
/// ID of its map. Also maintains the number of records.
///
/// A stored key consists of a key space (1 for records, 2 for metadata), a big-endian u16 partition (65535 for the
/// node's metadata) and the original key. The record count is stored as a little-endian u64 followed by its bitwise
/// complement. The count's key is a single zero byte.
final class OrderedStore: RawStore {
    private static let countKey: [UInt8] = [0]

    private let store: any ByteStore
    private let directory: StoreDirectory
    private let recordCount = Atomic(0)

    /// Loads the record count, or counts the records if no valid count is stored. Closes `store` before throwing an
    /// error.
    init(_ store: any ByteStore, in directory: StoreDirectory) throws(StorageError) {
        self.store = store
        self.directory = directory
        do throws(StorageError) {
            let initialCount = if let stored = try storedCount() { stored } else { try countRecords() }
            recordCount.store(initialCount, ordering: .relaxed)
        } catch  where error.code == .damaged {
            // The store opens anyway: the count need not be exact, and the other records may still be readable.
        } catch {
            try close()
            throw error
        }
    }

    // MARK: Reading

    func read(_ mapID: RawMapID, _ key: Bytes, neededBytes: Int, found: (Bytes) -> Void) throws(StorageError) {
        do {
            try StoredKey.withEncoded(mapID, key) { try store.read($0, found: found) }
        } catch {
            throw directory.wrapError("a lookup failed", error)
        }
    }

    func scan(_ range: RawRange, visit: (Bytes, Bytes) -> Bool) throws(StorageError) {
        guard range.prefix.count <= Key.maximumLength else { return }
        let mapID = RawMapID(isMetadata: false, partition: range.partition)
        let start = StoredKey.compare(range.after, range.prefix) > 0 ? range.after : range.prefix
        try scan(from: StoredKey.encode(mapID, start), prefix: StoredKey.encode(mapID, range.prefix)) { stored, value in
            let key = Bytes(rebasing: stored[StoredKey.mapPrefixLength...])
            return StoredKey.compare(key, range.after) == 0 || visit(key, value)
        }
    }

    private func scan(from start: [UInt8], prefix: [UInt8], visit: (Bytes, Bytes) -> Bool) throws(StorageError) {
        do {
            try start.withUnsafeBytes { start in
                try store.scan(from: start) { key, value in key.starts(with: prefix) && visit(key, value) }
            }
        } catch {
            throw directory.wrapError("a scan failed", error)
        }
    }

    // MARK: Writing

    func apply(_ batch: [RawOperation]) throws(StorageError) {
        var changes = SortedChanges()
        var lastWipeIndexes: [UInt32: Int] = [:]
        for case (let index, .wipe(let partition)) in batch.enumerated() { lastWipeIndexes[partition] = index }
        for partition in lastWipeIndexes.keys {
            for isMetadata in [false, true] {
                let prefix = StoredKey.encode(RawMapID(isMetadata: isMetadata, partition: partition))
                try runPreparatoryReads {
                    try scan(from: prefix, prefix: prefix) { key, _ in
                        changes.add(key, nil)
                        return true
                    }
                }
            }
        }
        for case (let index, .write(let mapID, let key, let value)) in batch.enumerated()
        where index > lastWipeIndexes[mapID.partition] ?? -1 {
            StoredKey.withEncoded(mapID, key) { changes.add($0, value) }
        }
        do {
            try changes.withSorted(write)
        } catch {
            throw directory.wrapError("a write failed", error)
        }
    }

    /// Runs the reads that prepare a batch. If one fails, nothing was written, so the batch can be retried.
    private func runPreparatoryReads(_ reads: () throws -> Void) throws(StorageError) {
        do {
            try reads()
        } catch {
            var failure: StorageError = directory.wrapError("cannot prepare a batch", error)
            failure.isTemporary = failure.code != .poisoned
            throw failure
        }
    }

    private func write(_ changes: [(key: Bytes, value: Bytes?)]) throws {
        var total = recordCount.load(ordering: .relaxed)
        try runPreparatoryReads {
            for (key, value) in changes where key.first == StoredKey.recordKeySpace {
                total += (value == nil ? 0 : 1) - (try exists(key) ? 1 : 0)
            }
        }
        let number = UInt64(max(0, total)).littleEndian
        try withUnsafeBytes(of: (number, ~number)) { value in
            try Self.countKey.withUnsafeBytes { try store.write([($0, value)] + changes) }
        }
        recordCount.store(max(0, total), ordering: .relaxed)
    }

    private func exists(_ key: Bytes) throws -> Bool {
        var exists = false
        do {
            try store.read(key) { _ in exists = true }
        } catch let error as StorageError where error.code == .damaged {
            // Do not fail the write, because it may be the one that repairs this corrupt record.
            return true
        }
        return exists
    }

    // MARK: Statistics and closing

    func statistics() throws(StorageError) -> BackendStatistics {
        let (reusable, external): (Int, Int)
        do {
            (reusable, external) = (try store.reusableBytes(), try store.externalBytes())
        } catch {
            throw directory.wrapError("cannot measure the store", error)
        }
        let size = try directory.allocatedBytes()
        return BackendStatistics(
            keys: UInt64(recordCount.load(ordering: .relaxed)), bytesOnDisk: size + UInt64(clamping: external),
            bytesFree: 0,
            bytesReusable: min(size, UInt64(clamping: reusable)))
    }

    /// Reads the stored record count. Returns `nil` if it is absent or corrupt.
    private func storedCount() throws(StorageError) -> Int? {
        var count: Int?
        try scan(from: Self.countKey, prefix: Self.countKey) { _, value in
            guard value.count == 16 else { return false }
            let (number, complement) = value.loadUnaligned(as: (UInt64, UInt64).self)
            if number == ~complement { count = Int(min(UInt64(littleEndian: number), 1 << 62)) }
            return false
        }
        return count
    }

    private func countRecords() throws(StorageError) -> Int {
        var count = 0
        try scan(from: [StoredKey.recordKeySpace], prefix: [StoredKey.recordKeySpace]) { _, _ in
            count += 1
            return true
        }
        return count
    }

    func close() throws(StorageError) {
        do { try store.close() } catch { throw directory.wrapError("cannot close the store", error) }
    }

    func destroy() throws(StorageError) {
        let deletion = Result { try store.deleteExternalData() }
        try close()
        if case .failure(let error) = deletion { throw directory.wrapError("cannot delete the store's data", error) }
        try directory.remove()
    }
}
