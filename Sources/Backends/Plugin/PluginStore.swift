import CPlugin
import KVByteStore
import KVProtocols

/// A plugin's open store, which converts calls and results to and from the C interface. It does not check whether the
/// store is closed or poisoned; its caller, `RecordAdapter`, does.
///
/// `@unchecked Sendable`: `handle` never changes, and `kv_backend.h` requires the library to allow concurrent calls.
final class PluginStore: RawStore, @unchecked Sendable {
    private let library: PluginLibrary
    private let path: String
    private let handle: OpaquePointer
    /// The values of the secret options, which are redacted from the plugin's error messages.
    private let secrets: [String]

    /// - Throws: the library's error, and `.io` when it reports success without a store.
    init(_ library: PluginLibrary, _ context: BackendContext) throws(StorageError) {
        (handle, secrets) = try PluginOpener.open(library, context)
        self.library = library
        path = context.path
    }

    /// The prefix of the error message for a result that the interface does not allow.
    var violationMessagePrefix: String { "the plugin \(library.type) violates the contract of a backend" }

    func read(_ mapID: RawMapID, _ key: Bytes, neededBytes: Int, found: (Bytes) -> Void) throws(StorageError) {
        struct Sink { let found: (Bytes) -> Void }
        /// Receives a pointer to the `Sink`, and the value.
        let callback: kv_sink = { $0?.assumingMemoryBound(to: Sink.self).pointee.found($1.buffer) }
        try call("a lookup failed") { error in
            withoutActuallyEscaping(found) { found in
                var sink = Sink(found: found)
                return withUnsafeMutablePointer(to: &sink) {
                    library.functions.read(
                        handle, mapID.keySpace, mapID.partition, kv_span(key), neededBytes, callback, $0, error)
                }
            }
        }
    }

    func scan(_ range: RawRange, visit: (Bytes, Bytes) -> Bool) throws(StorageError) {
        struct Visitor { let visit: (Bytes, Bytes) -> Bool }
        /// Receives a pointer to the `Visitor`, a key and its value. Returns 0 to continue the scan.
        let callback: kv_visit = {
            $0?.assumingMemoryBound(to: Visitor.self).pointee.visit($1.buffer, $2.buffer) == true ? 0 : 1
        }
        var request = kv_scan(
            partition: range.partition, reserved: 0, after: kv_span(range.after), prefix: kv_span(range.prefix),
            max_bytes: range.neededBytes)
        try call("cannot scan a partition") { error in
            withoutActuallyEscaping(visit) { visit in
                var visitor = Visitor(visit: visit)
                return withUnsafeMutablePointer(to: &visitor) {
                    library.functions.scan(handle, &request, callback, $0, error)
                }
            }
        }
    }

    func apply(_ batch: [RawOperation]) throws(StorageError) {
        let operations = batch.map { operation in
            var result = kv_operation()
            switch operation {
            case .write(let mapID, let key, let value):
                result.kind = UInt32(value == nil ? KV_DELETE : KV_PUT)
                (result.space, result.partition, result.key) = (mapID.keySpace, mapID.partition, kv_span(key))
                if let value { result.value = kv_span(value) }
            case .wipe(let partition):
                (result.kind, result.partition) = (UInt32(KV_WIPE), partition)
            }
            return result
        }
        try call("cannot apply a batch") { library.functions.apply(handle, operations, operations.count, $0) }
    }

    func statistics() throws(StorageError) -> BackendStatistics {
        var reported = kv_statistics()
        try call("cannot read statistics") { library.functions.statistics(handle, &reported, $0) }
        guard reported.figure_count <= UInt32(KV_MAXIMUM_FIGURES) else {
            throw violationError("it reported too many statistics (\(reported.figure_count))")
        }
        let details = withUnsafeBytes(of: reported.figures) { bytes in
            bytes.bindMemory(to: kv_figure.self).prefix(Int(reported.figure_count)).map {
                (name: PluginText.fixedSizeString($0.name), value: $0.value)
            }
        }
        guard details.allSatisfy({ PluginText.isIdentifier($0.name) }) else {
            throw violationError("the name of a statistic does not consist of a-z0-9_")
        }
        return BackendStatistics(
            keys: reported.keys, bytesOnDisk: reported.bytes_on_disk, bytesFree: 0, details: details,
            bytesReusable: details.first { $0.name == "reusable_bytes" }?.value ?? 0)
    }

    func close() throws(StorageError) { try call("cannot close the store") { library.functions.close(handle, $0) } }

    func destroy() throws(StorageError) {
        try call("cannot remove the store") { library.functions.destroy(handle, $0) }
    }

    @inline(__always)
    private func call(_ action: StaticString, _ body: (UnsafeMutablePointer<kv_error>) -> Int32) throws(StorageError) {
        var error = kv_error()
        let code = body(&error)
        guard code != Int32(KV_OK) else { return }
        throw StorageError(pluginCode: code, error, action: "\(action)", type: library.type, path: path).redacting(
            secrets)
    }

    private func violationError(_ detail: String) -> StorageError {
        StorageError(.io, "\(violationMessagePrefix): \(detail); report this to its author", path: path)
    }
}

extension RawMapID {
    fileprivate var keySpace: UInt32 { UInt32(isMetadata ? KV_METADATA : KV_RECORDS) }
}

extension kv_span {
    /// The span's bytes. An invalid span is treated as empty, so that its pointer is not dereferenced. It can't be
    /// mistaken for valid data, because no stored key or value is empty.
    fileprivate var buffer: UnsafeRawBufferPointer {
        let isValid = bytes != nil && 0...Int(Int32.max) ~= count
        return UnsafeRawBufferPointer(start: bytes, count: isValid ? count : 0)
    }

    fileprivate init(_ buffer: UnsafeRawBufferPointer) { self.init(bytes: buffer.baseAddress, count: buffer.count) }
}
