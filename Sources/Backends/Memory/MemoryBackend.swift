public import KVProtocols
import Synchronization

/// The reference backend, which keeps a sorted key array and a dictionary per partition. All data is lost when the
/// process exits. It is for tests and experiments, and a replicated node rejects it unless configured to accept it.
///
/// One lock guards everything. A whole batch is applied under that lock, so a reader sees all of it or none. `read` is
/// O(key length). Inserting or purging a key shifts the key array, which moves up to 8 bytes for each key in the
/// partition.
public final class MemoryBackend: StorageBackend {
    /// The entry for the registry: type `memory`, no options.
    public static let factory = BackendFactory(
        type: "memory", summary: "in memory only, for tests: data is lost when the process exits", declaring: [],
        describe: { _ in BackendDescription(durable: false) },
        open: { context in MemoryBackend(partitionCount: context.partitions) }
    ).withFiles(.named([]))

    /// The backend is not durable, but has atomic batches and ordered scans.
    public let capabilities = BackendCapabilities(
        atomicBatches: true, durable: false, orderedScan: true)

    private let partitionCount: Int
    private let content: Mutex<Content>

    /// Starts empty with partitions 0 to `partitionCount` - 1.
    public init(partitionCount: Int) {
        self.partitionCount = partitionCount
        content = Mutex(Content(partitions: [Partition](repeating: Partition(), count: partitionCount)))
    }

    /// See `StorageBackend.read`. O(key length).
    public func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try withContent { content throws(StorageError) in
            guard let record = content.partition(partition)?.records[key] else { return nil }
            guard record.isIntact(for: key) else {
                throw StorageError(
                    .damaged, "a record of partition \(partition) fails verification; write it again to repair it")
            }
            return record
        }
    }

    /// See `StorageBackend.version`. O(key length).
    public func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try withContent { content throws(StorageError) in content.partition(partition)?.records[key]?.version }
    }

    /// See `StorageBackend.scan`. O(log n + limit).
    public func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        try withContent { content throws(StorageError) in
            content.partition(request.partition)?.scan(request) ?? ScanPage(entries: [], isLast: true)
        }
    }

    /// See `StorageBackend.apply`. Nothing is durable: "applied" means visible to every thread.
    public func apply(_ batch: [StorageOperation]) throws(StorageError) {
        for operation in batch {
            try operation.validate(partitions: partitionCount, maximumValueLength: capabilities.maximumValueLength)
        }
        try withContent { content throws(StorageError) in
            for operation in batch { content.apply(operation) }
        }
    }

    /// See `StorageBackend.metadata`. O(1).
    public func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try withContent { content throws(StorageError) in content.metadata[MetadataName(scope: scope, name: name)] }
    }

    /// See `StorageBackend.statistics`. O(partitions); the disk statistics are 0.
    public func statistics() throws(StorageError) -> BackendStatistics {
        try withContent { content throws(StorageError) in
            let keys = content.partitions.reduce(0) { $0 + $1.keys.count }
            return BackendStatistics(keys: UInt64(keys), bytesOnDisk: 0, bytesFree: 0)
        }
    }

    /// Drops all data.
    public func close() throws(StorageError) {
        content.withLock { $0 = Content(partitions: [], isClosed: true) }
    }

    /// Drops all data, as `close` does.
    public func destroy() throws(StorageError) {
        try withContent { _ throws(StorageError) in }
        try close()
    }

    private func withContent<Result>(
        _ body: (inout Content) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        try content.withLock { content throws(StorageError) in
            guard !content.isClosed else { throw StorageError(.closed, "the memory backend is closed") }
            return try body(&content)
        }
    }
}

private struct MetadataName: Hashable {
    var scope: MetadataScope
    var name: String
}

private struct Content {
    var partitions: [Partition]
    var metadata: [MetadataName: [UInt8]] = [:]
    var isClosed = false

    func partition(_ id: PartitionID) -> Partition? {
        Int(id.rawValue) < partitions.count ? partitions[Int(id.rawValue)] : nil
    }

    mutating func apply(_ operation: StorageOperation) {
        switch operation {
        case .put(let partition, let key, let record):
            partitions[Int(partition.rawValue)].put(key, record)
        case .purge(let partition, let key):
            partitions[Int(partition.rawValue)].purge(key)
        case .metadata(let scope, let name, let value):
            metadata[MetadataName(scope: scope, name: name)] = value
        case .wipe(let partition):
            partitions[Int(partition.rawValue)] = Partition()
            metadata = metadata.filter { $0.key.scope != .partition(partition) }
        }
    }
}

private struct Partition {
    /// The keys in ascending order.
    var keys: [Key] = []
    var records: [Key: Record] = [:]

    mutating func put(_ key: Key, _ record: Record) {
        if records.updateValue(record, forKey: key) == nil { keys.insert(key, at: lowerBound(of: key)) }
    }

    mutating func purge(_ key: Key) {
        if records.removeValue(forKey: key) != nil { keys.remove(at: lowerBound(of: key)) }
    }

    func scan(_ request: ScanRequest) -> ScanPage {
        var index = lowerBound(of: Key(unchecked: request.prefix))
        if let after = request.after {
            let next = lowerBound(of: after)
            index = max(index, next < keys.count && keys[next] == after ? next + 1 : next)
        }
        var entries: [ScanPage.Entry] = []
        while index < keys.count, keys[index].hasPrefix(request.prefix) {
            guard entries.count < max(request.limit, 1) else { return ScanPage(entries: entries, isLast: false) }
            let key = keys[index]
            entries.append(ScanPage.Entry(key: key, record: record(of: key, withValue: request.values)))
            index += 1
        }
        return ScanPage(entries: entries, isLast: true)
    }

    private func record(of key: Key, withValue: Bool) -> Record? {
        guard var record = records[key] else { return nil }
        if withValue { return record.isIntact(for: key) ? record : nil }
        if !record.isTombstone { record.value = [] }
        return record
    }

    private func lowerBound(of key: Key) -> Int {
        var low = 0
        var high = keys.count
        while low < high {
            let middle = (low + high) / 2
            if keys[middle] < key { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
