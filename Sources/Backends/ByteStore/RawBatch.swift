import KVProtocols

/// A batch converted to the operations of a `RawStore`. Keys and values are copied into one block of memory, which
/// lives as long as the batch.
struct RawBatch: ~Copyable {
    private var operations: [RawOperation] = []
    private let memory: UnsafeMutableRawBufferPointer
    private var usedBytes = 0

    /// Converts the batch, in time proportional to its size in bytes.
    init(_ batch: [StorageOperation]) {
        let size = batch.reduce(0) { $0 + RawBatch.encodedSize($1) }
        memory = .allocate(byteCount: max(size, 1), alignment: 16)
        operations.reserveCapacity(batch.count)
        for operation in batch { operations.append(convert(operation)) }
    }

    deinit { memory.deallocate() }

    borrowing func apply(to store: any RawStore) throws(StorageError) { try store.apply(operations) }

    private static func encodedSize(_ operation: StorageOperation) -> Int {
        switch operation {
        case .put(_, let key, let record): key.bytes.count + RecordHeader.length + (record.value?.count ?? 0)
        case .purge(_, let key): key.bytes.count
        case .metadata(_, let name, let value): name.utf8.count + StoredEncoding.checksumLength + (value?.count ?? 0)
        case .wipe: 0
        }
    }

    private mutating func convert(_ operation: StorageOperation) -> RawOperation {
        switch operation {
        case .put(let partition, let key, let record):
            return .write(RawMapID(records: partition), key: copy(key.bytes), value: copy(record))
        case .purge(let partition, let key):
            return .write(RawMapID(records: partition), key: copy(key.bytes), value: nil)
        case .metadata(let scope, let name, let value):
            let key = copy(Array(name.utf8))
            guard let value else { return .write(RawMapID(scope), key: key, value: nil) }
            return .write(RawMapID(scope), key: key, value: copy(StoredEncoding.encodeMetadata(value, scope, name)))
        case .wipe(let partition):
            return .wipe(partition: UInt32(partition.rawValue))
        }
    }

    private mutating func copy(_ record: Record) -> UnsafeRawBufferPointer {
        let start = usedBytes
        RecordHeader(record).write(to: allocate(RecordHeader.length))
        if let value = record.value { _ = copy(value) }
        return UnsafeRawBufferPointer(rebasing: memory[start..<usedBytes])
    }

    private mutating func copy(_ bytes: [UInt8]) -> UnsafeRawBufferPointer {
        let target = allocate(bytes.count)
        bytes.withUnsafeBytes { target.copyMemory(from: $0) }
        return UnsafeRawBufferPointer(target)
    }

    private mutating func allocate(_ count: Int) -> UnsafeMutableRawBufferPointer {
        defer { usedBytes += count }
        return UnsafeMutableRawBufferPointer(rebasing: memory[usedBytes..<usedBytes + count])
    }
}
