internal import KVByteStore
internal import KVProtocols

/// Adapts a `StorageBackend` to `RawStore`, the byte-level interface behind a plugin's C functions. If the node has `P`
/// partitions, the backend is opened with `2 * P + 1` partitions: `P` for records, `P` for partition metadata, and one
/// for node metadata.
final class ExportedStore: RawStore {
    /// The maximum number of partitions, which no cluster reaches. With more, `2 * P + 1` would overflow the backend's
    /// partition IDs.
    private static let maximumPartitions = 1 << 15 - 1

    private let backend: any StorageBackend
    private let partitionCount: UInt32

    init(_ factory: BackendFactory, _ context: BackendContext) throws(StorageError) {
        guard context.partitions <= Self.maximumPartitions else {
            throw StorageError(.invalid, "a Swift plugin supports at most \(Self.maximumPartitions) partitions")
        }
        partitionCount = UInt32(context.partitions)
        backend = try factory.open(
            BackendContext(path: context.path, partitions: 2 * context.partitions + 1, options: context.options))
    }

    private func backendPartition(_ mapID: RawMapID) -> PartitionID {
        if mapID.partition == RawMapID.nodePartition { return PartitionID(UInt16(2 * partitionCount)) }
        return PartitionID(UInt16(min(mapID.partition, partitionCount) + (mapID.isMetadata ? partitionCount : 0)))
    }

    func read(_ mapID: RawMapID, _ key: Bytes, neededBytes: Int, found: (Bytes) -> Void) throws(StorageError) {
        try backend.read(backendPartition(mapID), Key(unchecked: Array(key)))?.value?.withUnsafeBytes(found)
    }

    func scan(_ range: RawRange, visit: (Bytes, Bytes) -> Bool) throws(StorageError) {
        var request = ScanRequest(
            partition: backendPartition(RawMapID(isMetadata: false, partition: range.partition)),
            after: range.after.isEmpty ? nil : Key(unchecked: Array(range.after)), prefix: Array(range.prefix),
            limit: 64)
        while true {
            let page = try backend.scan(request)
            for entry in page.entries {
                // The plugin interface requires an unreadable record to be passed with an empty value.
                let shouldContinue = entry.key.bytes.withUnsafeBytes { key in
                    (entry.record?.value ?? []).withUnsafeBytes { visit(key, $0) }
                }
                guard shouldContinue else { return }
            }
            guard !page.isLast, let last = page.entries.last else { return }
            request.after = last.key
        }
    }

    func apply(_ batch: [RawOperation]) throws(StorageError) { try backend.apply(batch.flatMap(storageOperations)) }

    private func storageOperations(_ operation: RawOperation) -> [StorageOperation] {
        switch operation {
        case .wipe(let number):
            return [false, true].map { .wipe(backendPartition(RawMapID(isMetadata: $0, partition: number))) }
        case .write(let mapID, let key, let value):
            let key = Key(unchecked: Array(key))
            guard let value else { return [.purge(backendPartition(mapID), key)] }
            return [.put(backendPartition(mapID), key, Record(key: key, version: .zero, value: Array(value)))]
        }
    }

    func statistics() throws(StorageError) -> BackendStatistics { try backend.statistics() }
    func close() throws(StorageError) { try backend.close() }
    func destroy() throws(StorageError) { try backend.destroy() }
}
