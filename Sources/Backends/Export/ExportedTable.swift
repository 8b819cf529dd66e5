internal import CPlugin
internal import KVByteStore
internal import KVProtocols
internal import Synchronization

/// Builds the plugin's table of C functions. The host (the `kv` process that loads the plugin) keeps the table for its
/// whole lifetime, so neither the table nor its strings are ever freed.
enum ExportedTable {
    /// The backend that the library exports.
    struct Definition: Sendable {
        /// The source of the backend's name and options. The factory's own `open` is not used.
        let factory: BackendFactory
        let capabilities: BackendCapabilities
        let open: @Sendable (BackendContext) throws(StorageError) -> any RawStore
    }

    /// The exported backend and its table. The table's address is stored as an integer, which is `Sendable`.
    private static let exported = Mutex<(definition: Definition, address: UInt)?>(nil)

    /// Returns the table, which is created at the first call, or `nil` if the host has a different ABI version.
    static func pointer(_ definition: Definition, for hostABI: UInt32) -> UnsafePointer<kv_backend_table>? {
        guard hostABI == UInt32(KV_BACKEND_ABI) else { return nil }
        let address = exported.withLock { exported in
            let address = exported?.address ?? UInt(bitPattern: leakedCopy([makeTable(definition)]))
            exported = exported ?? (definition, address)
            return address
        }
        return UnsafePointer(bitPattern: address)
    }

    private static func makeTable(_ definition: Definition) -> kv_backend_table {
        let capabilities = definition.capabilities
        var table = kv_backend_table()
        (table.abi, table.table_size) = (UInt32(KV_BACKEND_ABI), UInt32(MemoryLayout<kv_backend_table>.size))
        (table.type, table.summary) = (leakedCopy(definition.factory.type), leakedCopy(definition.factory.summary))
        if capabilities.atomicBatches { table.capabilities |= UInt64(KV_ATOMIC_BATCHES) }
        if capabilities.durable { table.capabilities |= UInt64(KV_DURABLE) }
        if capabilities.orderedScan { table.capabilities |= UInt64(KV_ORDERED_SCAN) }
        if capabilities.blockChecksums { table.capabilities |= UInt64(KV_BLOCK_CHECKSUMS) }
        table.maximum_value_length = UInt64(capabilities.maximumValueLength)
        table.open = { request, store, error in
            statusCode(error) { () throws(StorageError) in
                guard let request, let store else { throw nullPointerError }
                store.pointee = StoreHandle(try ExportedTable.open(request.pointee)).retainedPointer()
            }
        }
        table.close = { store, error in
            statusCode(error) { () throws(StorageError) in try StoreHandle.take(store).close() }
        }
        table.destroy = { store, error in
            statusCode(error) { () throws(StorageError) in try StoreHandle.take(store).destroy() }
        }
        addOperations(to: &table)
        return table
    }

    private static func addOperations(to table: inout kv_backend_table) {
        table.read = { store, space, partition, key, maximumBytes, sink, context, error in
            statusCode(error) { () throws(StorageError) in
                guard let sink else { throw nullPointerError }
                try StoreHandle.store(store).read(RawMapID(space, partition), key.buffer, neededBytes: maximumBytes) {
                    sink(context, kv_span($0))
                }
            }
        }
        table.scan = { store, request, visit, context, error in
            statusCode(error) { () throws(StorageError) in
                guard let scan = request?.pointee, let visit else { throw nullPointerError }
                let range = RawRange(
                    partition: scan.partition, after: scan.after.buffer, prefix: scan.prefix.buffer,
                    neededBytes: scan.max_bytes)
                try StoreHandle.store(store).scan(range) { visit(context, kv_span($0), kv_span($1)) == 0 }
            }
        }
        table.apply = { store, operations, count, error in
            statusCode(error) { () throws(StorageError) in
                try StoreHandle.store(store).apply(
                    UnsafeBufferPointer(start: operations, count: count).map(RawOperation.init))
            }
        }
        table.statistics = { store, statistics, error in
            statusCode(error) { () throws(StorageError) in
                guard let statistics else { throw nullPointerError }
                let found = try StoreHandle.store(store).statistics()
                (statistics.pointee.keys, statistics.pointee.bytes_on_disk) = (found.keys, found.bytesOnDisk)
                var reusable = kv_figure()
                withUnsafeMutableBytes(of: &reusable.name) { $0.copyBytes(from: "reusable_bytes".utf8) }
                reusable.value = found.bytesReusable
                (statistics.pointee.figure_count, statistics.pointee.figures.0) = (1, reusable)
            }
        }
    }

    private static func open(_ request: kv_open) throws(StorageError) -> any RawStore {
        guard let definition = exported.withLock({ $0?.definition }), let path = request.path else {
            throw nullPointerError
        }
        var context = BackendContext(path: String(cString: path), partitions: Int(request.partitions))
        for option in UnsafeBufferPointer(start: request.options, count: Int(request.option_count)) {
            guard let name = option.name.map({ String(cString: $0) }), let text = option.value else {
                throw nullPointerError
            }
            context.options[name] = try ExportedOptions.parseValue(String(cString: text), of: name, definition.factory)
        }
        return try definition.open(context)
    }
}

private let nullPointerError = StorageError(.invalid, "the host passed NULL for a required pointer")

/// The object behind the host's opaque pointer to a store.
private final class StoreHandle {
    private let store: any RawStore

    init(_ store: any RawStore) { self.store = store }

    func retainedPointer() -> OpaquePointer { OpaquePointer(Unmanaged.passRetained(self).toOpaque()) }

    static func store(_ pointer: OpaquePointer?) throws(StorageError) -> any RawStore {
        guard let pointer else { throw nullPointerError }
        return Unmanaged<StoreHandle>.fromOpaque(UnsafeRawPointer(pointer)).takeUnretainedValue().store
    }

    /// Returns the store and releases its handle. The host's pointer is invalid afterwards.
    static func take(_ pointer: OpaquePointer?) throws(StorageError) -> any RawStore {
        guard let pointer else { throw nullPointerError }
        return Unmanaged<StoreHandle>.fromOpaque(UnsafeRawPointer(pointer)).takeRetainedValue().store
    }
}

/// A copy that is never freed.
func leakedCopy<Element>(_ elements: [Element]) -> UnsafePointer<Element> {
    let copy = UnsafeMutablePointer<Element>.allocate(capacity: elements.count)
    copy.initialize(from: elements, count: elements.count)
    return UnsafePointer(copy)
}

/// A C string that is never freed.
func leakedCopy(_ text: String) -> UnsafePointer<CChar> { leakedCopy(Array(text.utf8CString)) }

extension RawMapID {
    fileprivate init(_ space: UInt32, _ partition: UInt32) {
        self.init(isMetadata: space == UInt32(KV_METADATA), partition: partition)
    }
}

extension RawOperation {
    fileprivate init(_ operation: kv_operation) {
        let value = operation.kind == UInt32(KV_PUT) ? operation.value.buffer : nil
        self =
            operation.kind == UInt32(KV_WIPE)
            ? .wipe(partition: operation.partition)
            : .write(RawMapID(operation.space, operation.partition), key: operation.key.buffer, value: value)
    }
}

extension kv_span {
    fileprivate var buffer: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: bytes, count: count) }

    fileprivate init(_ buffer: UnsafeRawBufferPointer) { self.init(bytes: buffer.baseAddress, count: buffer.count) }
}

/// Runs `body` and returns its C status code. A failure is also described in `error`.
private func statusCode(_ error: UnsafeMutablePointer<kv_error>?, _ body: () throws(StorageError) -> Void) -> Int32 {
    do {
        try body()
        return Int32(KV_OK)
    } catch let failure {
        if let error {
            // The host has zeroed both buffers, so leaving the last byte untouched null-terminates each string.
            withUnsafeMutableBytes(of: &error.pointee.message) {
                $0.copyBytes(from: failure.message.utf8.prefix($0.count - 1))
            }
            withUnsafeMutableBytes(of: &error.pointee.cause) {
                $0.copyBytes(from: failure.cause.utf8.prefix($0.count - 1))
            }
        }
        return failure.isTemporary ? Int32(KV_UNAVAILABLE) : failure.code.cStatusCode
    }
}

extension StorageError.Code {
    fileprivate var cStatusCode: Int32 {
        switch self {
        case .full: Int32(KV_FULL)
        case .readOnly: Int32(KV_READ_ONLY)
        case .poisoned, .closed: Int32(KV_POISONED)
        case .damaged: Int32(KV_DAMAGED)
        case .inUse: Int32(KV_IN_USE)
        case .foreign: Int32(KV_FOREIGN)
        case .invalid: Int32(KV_INVALID)
        case .unsupported: Int32(KV_UNSUPPORTED)
        case .io: Int32(KV_IO)
        }
    }
}
