internal import CPlugin
internal import KVProtocols

/// One open store behind the host's pointer.
final class ExportedStore: Sendable {
    static let missing = StorageError(.invalid, "the host passed NULL for a required pointer")

    let backend: any StorageBackend
    private let partitions: UInt32

    /// - Throws: `.invalid` for options that the engine doesn't have, and the engine's own errors.
    init(_ request: kv_open) throws(StorageError) {
        guard let factory = ExportedTable.shared.factory, let path = request.path else { throw ExportedStore.missing }
        partitions = request.partitions
        guard partitions <= ExportedBackend.maximumPartitions else {
            throw StorageError(
                .invalid, "a Swift plugin supports at most \(ExportedBackend.maximumPartitions) partitions")
        }
        var options: [String: OptionValue] = [:]
        for option in UnsafeBufferPointer(start: request.options, count: Int(request.option_count)) {
            guard let name = option.name.map({ String(cString: $0) }),
                let value = option.value.map({ String(cString: $0) })
            else { throw ExportedStore.missing }
            guard factory.options.contains(name) else {
                let known =
                    factory.options.isEmpty
                    ? "it takes no options" : "valid options: \(factory.options.joined(separator: ", "))"
                throw StorageError(.invalid, "the backend \(factory.type) has no option \(name); \(known)")
            }
            options[name] = ExportedStore.value(value)
        }
        backend = try factory.open(
            BackendContext(path: String(cString: path), partitions: 2 * Int(partitions) + 1, options: options))
    }

    /// Converts a text, as the interface passes only texts.
    private static func value(_ text: String) -> OptionValue {
        if let integer = Int64(text) { return .integer(integer) }
        if let number = Double(text) { return .number(number) }
        return text == "true" || text == "false" ? .boolean(text == "true") : .string(text)
    }

    // MARK: The host's pointer

    func retained() -> OpaquePointer { OpaquePointer(Unmanaged.passRetained(self).toOpaque()) }

    static func of(_ store: OpaquePointer?) throws(StorageError) -> ExportedStore {
        guard let store else { throw missing }
        return Unmanaged<ExportedStore>.fromOpaque(UnsafeRawPointer(store)).takeUnretainedValue()
    }

    /// To be called once: the host's pointer is invalid afterwards.
    static func taken(_ store: OpaquePointer?) throws(StorageError) -> ExportedStore {
        guard let store else { throw missing }
        return Unmanaged<ExportedStore>.fromOpaque(UnsafeRawPointer(store)).takeRetainedValue()
    }

    // MARK: Places

    func place(_ space: UInt32, _ partition: UInt32) -> PartitionID {
        if partition == KV_NODE { return PartitionID(UInt16(2 * partitions)) }
        let number = min(partition, partitions) + (space == UInt32(KV_METADATA) ? partitions : 0)
        return PartitionID(UInt16(number))
    }

    func operations(_ operation: kv_operation) -> [StorageOperation] {
        if operation.kind == UInt32(KV_WIPE) {
            return [KV_RECORDS, KV_METADATA].map { .wipe(place(UInt32($0), operation.partition)) }
        }
        let partition = place(operation.space, operation.partition)
        let key = Key(operation.key)
        if operation.kind == UInt32(KV_DELETE) { return [.purge(partition, key)] }
        return [.put(partition, key, Record(key: key, version: .zero, value: [UInt8](operation.value)))]
    }

    /// - Parameter visit: returns whether to go on.
    func scan(_ request: kv_scan, _ visit: (kv_span, kv_span) -> Bool) throws(StorageError) {
        var page = ScanRequest(
            partition: place(UInt32(KV_RECORDS), request.partition),
            after: request.after.count == 0 ? nil : Key(request.after), prefix: [UInt8](request.prefix), limit: 64)
        while true {
            let found = try backend.scan(page)
            for entry in found.entries {
                // An unreadable record is passed without a value, as the interface demands.
                let goesOn = entry.key.bytes.withUnsafeBytes { key in
                    (entry.record?.value ?? []).withUnsafeBytes { visit(kv_span(key), kv_span($0)) }
                }
                guard goesOn else { return }
            }
            guard !found.isLast, let last = found.entries.last else { return }
            page.after = last.key
        }
    }
}

extension Key {
    init(_ span: kv_span) { self.init(unchecked: [UInt8](span)) }
}

extension [UInt8] {
    fileprivate init(_ span: kv_span) { self.init(UnsafeRawBufferPointer(start: span.bytes, count: span.count)) }
}

extension kv_span {
    init(_ bytes: UnsafeRawBufferPointer) { self.init(bytes: bytes.baseAddress, count: bytes.count) }
}
