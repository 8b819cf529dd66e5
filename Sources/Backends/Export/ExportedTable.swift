internal import CPlugin
internal import KVProtocols
internal import Synchronization

/// The table that a host keeps as long as the process runs, so none of it is ever freed.
final class ExportedTable: Sendable {
    private struct State {
        var factory: BackendFactory?
        /// The address as a number, which can be sent between threads.
        var address: UInt?
    }

    static let shared = ExportedTable()
    private let state = Mutex(State())

    var factory: BackendFactory? { state.withLock { $0.factory } }

    func pointer(_ factory: BackendFactory, _ capabilities: BackendCapabilities) -> UnsafePointer<kv_backend_table>? {
        let address = state.withLock { state -> UInt in
            if let address = state.address { return address }
            let table = UnsafeMutablePointer<kv_backend_table>.allocate(capacity: 1)
            table.initialize(to: ExportedTable.make(factory, capabilities))
            let address = UInt(bitPattern: table)
            (state.factory, state.address) = (factory, address)
            return address
        }
        return UnsafePointer(bitPattern: address)
    }

    private static func make(_ factory: BackendFactory, _ capabilities: BackendCapabilities) -> kv_backend_table {
        var bits: UInt64 = 0
        if capabilities.atomicBatches { bits |= UInt64(KV_ATOMIC_BATCHES) }
        if capabilities.durable { bits |= UInt64(KV_DURABLE) }
        if capabilities.orderedScan { bits |= UInt64(KV_ORDERED_SCAN) }
        if capabilities.blockChecksums { bits |= UInt64(KV_BLOCK_CHECKSUMS) }
        return kv_backend_table(
            abi: UInt32(KV_BACKEND_ABI), table_size: UInt32(MemoryLayout<kv_backend_table>.size),
            type: lasting(factory.type), summary: lasting(factory.summary), capabilities: bits,
            maximum_value_length: UInt64(capabilities.maximumValueLength),
            open: { request, store, error in
                answer(error) { () throws(StorageError) in
                    guard let request, let store else { throw ExportedStore.missing }
                    store.pointee = try ExportedStore(request.pointee).retained()
                }
            },
            read: { store, space, partition, key, _, sink, context, error in
                answer(error) { () throws(StorageError) in
                    guard let sink else { throw ExportedStore.missing }
                    let store = try ExportedStore.of(store)
                    let value = try store.backend.read(store.place(space, partition), Key(key))?.value
                    value?.withUnsafeBytes { sink(context, kv_span($0)) }
                }
            },
            scan: { store, request, visit, context, error in
                answer(error) { () throws(StorageError) in
                    guard let request, let visit else { throw ExportedStore.missing }
                    try ExportedStore.of(store).scan(request.pointee) { visit(context, $0, $1) == 0 }
                }
            },
            apply: { store, operations, count, error in
                answer(error) { () throws(StorageError) in
                    let store = try ExportedStore.of(store)
                    let batch = UnsafeBufferPointer(start: operations, count: count)
                    try store.backend.apply(batch.flatMap(store.operations))
                }
            },
            statistics: { store, statistics, error in
                answer(error) { () throws(StorageError) in
                    guard let statistics else { throw ExportedStore.missing }
                    let found = try ExportedStore.of(store).backend.statistics()
                    statistics.pointee.keys = found.keys
                    statistics.pointee.bytes_on_disk = found.bytesOnDisk
                }
            },
            close: { store, error in
                answer(error) { () throws(StorageError) in try ExportedStore.taken(store).backend.close() }
            },
            destroy: { store, error in
                answer(error) { () throws(StorageError) in try ExportedStore.taken(store).backend.destroy() }
            })
    }

    /// The text with a terminating NUL, never freed.
    private static func lasting(_ text: String) -> UnsafePointer<CChar> {
        let bytes = Array(text.utf8CString)
        let copy = UnsafeMutablePointer<CChar>.allocate(capacity: bytes.count)
        copy.initialize(from: bytes, count: bytes.count)
        return UnsafePointer(copy)
    }
}

/// Runs a call and converts its result to the C interface.
private func answer(_ error: UnsafeMutablePointer<kv_error>?, _ body: () throws(StorageError) -> Void) -> Int32 {
    do {
        try body()
        return Int32(KV_OK)
    } catch let failure {
        if let error {
            // The host has zeroed both texts, so a shorter one is terminated.
            withUnsafeMutableBytes(of: &error.pointee.message) {
                $0.copyBytes(from: failure.message.utf8.prefix($0.count - 1))
            }
            withUnsafeMutableBytes(of: &error.pointee.cause) {
                $0.copyBytes(from: failure.cause.utf8.prefix($0.count - 1))
            }
        }
        return failure.code.exported
    }
}

extension StorageError.Code {
    fileprivate var exported: Int32 {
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
