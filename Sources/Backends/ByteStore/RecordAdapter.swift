package import KVProtocols
import KVSystem
import Synchronization

/// Turns a `RawStore` into a `StorageBackend`.
///
/// Arguments are checked before they reach the store. The store's results are not trusted: records are verified, and
/// scans must be in order.
package final class RecordAdapter: StorageBackend {
    package let capabilities: BackendCapabilities

    private let store: any RawStore
    private let gate: StoreGate
    private let path: String
    private let partitionCount: Int
    private let maximumRecordLength: Int
    private let violationPrefix: String
    /// Serializes batches, because the contract guarantees that the store receives one batch at a time.
    private let writeLock = Mutex(())

    /// - Parameter violationPrefix: the prefix of the error message for a result that the store's contract does not
    ///   allow.
    package init(
        _ store: any RawStore, _ capabilities: BackendCapabilities, _ context: BackendContext, violationPrefix: String
    ) {
        self.store = store
        self.capabilities = capabilities
        self.violationPrefix = violationPrefix
        path = context.path
        partitionCount = context.partitions
        gate = StoreGate(path: context.path)
        maximumRecordLength = RecordHeader.length + capabilities.maximumValueLength
    }

    deinit {
        // No caller is left to receive an error, and the data has been durable since `apply` returned.
        try? close()
    }

    // MARK: Reading

    package func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try lookUp(key.bytes, in: RawMapID(records: partition)) {
            StoredEncoding.decodeRecord($0, of: key, maximumRecordLength: maximumRecordLength)
        }
    }

    package func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try lookUp(key.bytes, in: RawMapID(records: partition), neededBytes: RecordHeader.length) {
            StoredEncoding.decodeHeader($0, maximumRecordLength: maximumRecordLength)?.version
        }
    }

    package func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try lookUp(Array(name.utf8), in: RawMapID(scope)) { StoredEncoding.decodeMetadata(stored: $0, scope, name) }
    }

    /// Reads the value of a key and decodes it. Returns `nil` if the key is absent.
    /// - Parameter decode: returns `nil` for bytes that fail verification.
    @inline(__always)
    private func lookUp<Value>(
        _ key: [UInt8], in mapID: RawMapID, neededBytes: Int = 0, decode: (UnsafeRawBufferPointer) -> Value?
    ) throws(StorageError) -> Value? {
        var (value, callbackCount): (Value?, Int) = (nil, 0)
        try gate.whileOpen { () throws(StorageError) in
            // The store never receives a lookup for a key that it cannot contain.
            guard Int(mapID.partition) < partitionCount || mapID.partition == RawMapID.nodePartition,
                1...Key.maximumLength ~= key.count
            else { return }
            try key.withBorrowedBytes { key throws(StorageError) in
                try store.read(mapID, key, neededBytes: neededBytes) { bytes in
                    callbackCount += 1
                    value = decode(bytes)
                }
            }
        }
        guard callbackCount <= 1 else { throw violationError("a read returned more than one value") }
        guard callbackCount == 0 || value != nil else { throw corruptionError(mapID) }
        return value
    }

    package func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        var builder = PageBuilder(request, maximumRecordLength: maximumRecordLength)
        try gate.whileOpen { () throws(StorageError) in
            guard Int(request.partition.rawValue) < partitionCount else { return }
            try (request.after?.bytes ?? []).withBorrowedBytes { after throws(StorageError) in
                try request.prefix.withBorrowedBytes { prefix throws(StorageError) in
                    // Truncating `after` to the maximum key length does not change the result, because no stored key
                    // exceeds that length.
                    let range = RawRange(
                        partition: UInt32(request.partition.rawValue),
                        after: UnsafeRawBufferPointer(rebasing: after.prefix(Key.maximumLength)), prefix: prefix,
                        neededBytes: request.values ? 0 : RecordHeader.length)
                    try store.scan(range) { builder.visit($0, $1) }
                }
            }
        }
        if let violation = builder.violation { throw violationError(violation) }
        return builder.page
    }

    // MARK: Writing

    /// Applies the batch, copying its keys and values once. A failure poisons the backend (makes it reject further
    /// calls), unless the contract specifies that the store remains usable after that error.
    package func apply(_ batch: [StorageOperation]) throws(StorageError) {
        try StorageOperation.validate(
            batch, partitions: partitionCount, maximumValueLength: capabilities.maximumValueLength)
        try writeLock.withLock { _ throws(StorageError) in
            try gate.whileOpen { () throws(StorageError) in
                guard !batch.isEmpty else { return }
                do throws(StorageError) {
                    try RawBatch(batch).apply(to: store)
                } catch {
                    guard !error.isTemporary else { throw error }
                    var error = error
                    if ![.full, .readOnly, .invalid, .unsupported].contains(error.code) { error.code = .poisoned }
                    throw error
                }
            }
        }
    }

    // MARK: Statistics and closing

    package func statistics() throws(StorageError) -> BackendStatistics {
        var statistics = try gate.whileOpen(store.statistics)
        statistics.bytesFree = try SystemDisk().space(in: path).freeBytes
        return statistics
    }

    package func close() throws(StorageError) { try gate.close(store.close) }

    /// Closes the store and deletes its data. Unlike `close`, throws if the store is already closed or is poisoned.
    package func destroy() throws(StorageError) {
        try gate.whileOpen { () throws(StorageError) in }
        try gate.close(store.destroy)
    }

    private func corruptionError(_ mapID: RawMapID) -> StorageError {
        let what = mapID.isMetadata ? "metadata" : "a record of partition \(mapID.partition)"
        return StorageError(
            .damaged, "\(what) fails verification; it must be repaired from another replica", path: path)
    }

    private func violationError(_ what: String) -> StorageError {
        StorageError(.io, "\(violationPrefix): \(what); report this to its author", path: path)
    }
}
