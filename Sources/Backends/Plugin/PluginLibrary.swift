import CPlugin
import Glibc
import KVProtocols

/// A plugin's shared library, loaded and validated, but without an open store. It stays loaded for the lifetime of the
/// process, because the plugin may have threads, and unmapping their code would crash the process.
struct PluginLibrary: Sendable {
    /// The library's path or name, as configured.
    let name: String
    /// The backend type that the plugin declares, 1 to 32 bytes of `a-z0-9_`.
    let type: String
    let capabilities: BackendCapabilities
    let functions: Functions
    /// The function `kv_backend_options`; `nil` if the library omits it.
    let optionsFunction: PluginOptions.OptionsFunction?

    /// The function pointers that the plugin exports in its `kv_backend_table`, all of which are non-null.
    struct Functions: Sendable {
        typealias Open =
            @convention(c) (
                UnsafePointer<kv_open>?, UnsafeMutablePointer<OpaquePointer?>?, UnsafeMutablePointer<kv_error>?
            ) -> Int32
        typealias Read =
            @convention(c) (
                OpaquePointer?, UInt32, UInt32, kv_span, Int, kv_sink?, UnsafeMutableRawPointer?,
                UnsafeMutablePointer<kv_error>?
            ) -> Int32
        typealias Scan =
            @convention(c) (
                OpaquePointer?, UnsafePointer<kv_scan>?, kv_visit?, UnsafeMutableRawPointer?,
                UnsafeMutablePointer<kv_error>?
            ) -> Int32
        typealias Apply =
            @convention(c) (
                OpaquePointer?, UnsafePointer<kv_operation>?, Int, UnsafeMutablePointer<kv_error>?
            ) -> Int32
        typealias Statistics =
            @convention(c) (
                OpaquePointer?, UnsafeMutablePointer<kv_statistics>?, UnsafeMutablePointer<kv_error>?
            ) -> Int32
        typealias Close = @convention(c) (OpaquePointer?, UnsafeMutablePointer<kv_error>?) -> Int32

        let open: Open
        let read: Read
        let scan: Scan
        let apply: Apply
        let statistics: Statistics
        let close: Close
        let destroy: Close

        /// Fails if a function is missing.
        init?(_ table: kv_backend_table) {
            guard let open = table.open, let read = table.read, let scan = table.scan, let apply = table.apply,
                let statistics = table.statistics, let close = table.close, let destroy = table.destroy
            else { return nil }
            self.open = open
            self.read = read
            self.scan = scan
            self.apply = apply
            self.statistics = statistics
            self.close = close
            self.destroy = destroy
        }
    }

    /// Loads the library, which runs its initializers, and checks its table. Cheap if it is already loaded.
    /// - Parameter name: a path with a slash, relative to the working directory, or a bare name, which is resolved
    ///   through the system's library search path.
    /// - Throws: `.invalid` if the library does not exist or can't be loaded, `.unsupported` if it is not a backend
    ///   plugin or has another ABI version.
    init(_ name: String) throws(StorageError) {
        let handle = try PluginLibrary.load(name)
        let table = try PluginLibrary.readTable(PluginLibrary.findEntryPoint(handle, name), name)
        func incompatibilityError(_ reason: String) -> StorageError { PluginLibrary.incompatibilityError(name, reason) }
        guard let functions = Functions(table) else {
            throw incompatibilityError("its table lacks a required function")
        }
        guard let type = PluginText.boundedString(table.type, 32), PluginText.isIdentifier(type) else {
            throw incompatibilityError("its type is not 1 to 32 bytes of a-z0-9_")
        }
        let maximumValueLength = table.maximum_value_length
        guard maximumValueLength >= PluginLibrary.minimumValueLimit else {
            throw incompatibilityError(
                "it stores values of at most \(maximumValueLength) bytes; \(PluginLibrary.minimumValueLimit) are needed"
            )
        }
        func hasCapability(_ flag: Int) -> Bool { table.capabilities & UInt64(flag) != 0 }
        self.name = name
        self.type = type
        self.functions = functions
        optionsFunction = dlsym(handle, "kv_backend_options").map {
            unsafeBitCast($0, to: PluginOptions.OptionsFunction.self)
        }
        var capabilities = BackendCapabilities(
            atomicBatches: hasCapability(Int(KV_ATOMIC_BATCHES)), durable: hasCapability(Int(KV_DURABLE)),
            orderedScan: hasCapability(Int(KV_ORDERED_SCAN)),
            // To the plugin, the record's header is part of the value.
            maximumValueLength: Int(min(maximumValueLength - UInt64(RecordHeader.length), UInt64(64 << 20))))
        capabilities.blockChecksums = hasCapability(Int(KV_BLOCK_CHECKSUMS))
        self.capabilities = capabilities
    }

    /// The lowest `maximum_value_length` that a plugin may declare: 1 MiB, because any cluster may store values of that
    /// size, plus space for the record header.
    private static let minimumValueLimit = UInt64(1 << 20 + 64)

    private static func load(_ name: String) throws(StorageError) -> UnsafeMutableRawPointer {
        guard 1...4095 ~= name.utf8.count, !name.utf8.contains(0) else {
            throw StorageError(.invalid, "a library name must be 1 to 4095 bytes without NUL")
        }
        // A missing file is reported here, because the loader's messages differ between systems.
        if name.utf8.contains(UInt8(ascii: "/")), access(name, F_OK) != 0, errno == ENOENT {
            throw StorageError(
                .invalid, "there is no library at this path; paths are relative to the working directory",
                cause: "ENOENT", path: name)
        }
        guard let handle = dlopen(name, RTLD_NOW | RTLD_LOCAL) else {
            throw StorageError(
                .invalid,
                """
                cannot load the library; specify the path (containing a slash) of a shared library built for \
                this system, and install its dependencies
                """, cause: loaderMessage(), path: name)
        }
        return handle
    }

    private static func findEntryPoint(_ handle: UnsafeMutableRawPointer, _ name: String) throws(StorageError)
        -> EntryPoint
    {
        guard let symbol = dlsym(handle, "kv_backend_plugin") else {
            throw incompatibilityError(name, "it does not export kv_backend_plugin", cause: loaderMessage())
        }
        return unsafeBitCast(symbol, to: EntryPoint.self)
    }

    private typealias EntryPoint = @convention(c) (UInt32) -> UnsafePointer<kv_backend_table>?

    private static func readTable(_ entry: EntryPoint, _ name: String) throws(StorageError) -> kv_backend_table {
        let hostABI = UInt32(KV_BACKEND_ABI)
        guard let pointer = entry(hostABI) else {
            throw incompatibilityError(name, "it does not support ABI version \(hostABI), which this binary requires")
        }
        // In every ABI version, the table starts with its version and size. Another version's table may be shorter than
        // `kv_backend_table`.
        let raw = UnsafeRawPointer(pointer)
        let version = raw.loadUnaligned(as: UInt32.self)
        guard version == hostABI else {
            throw incompatibilityError(
                name, "it implements ABI version \(version), but this binary requires \(hostABI)")
        }
        let size = Int(raw.loadUnaligned(fromByteOffset: 4, as: UInt32.self))
        guard size >= minimumTableSize else {
            throw incompatibilityError(
                name, "its table has \(size) bytes, but ABI version \(hostABI) requires \(minimumTableSize)")
        }
        // If the library's table is shorter, the fields that were added to the interface later remain zero.
        var table = kv_backend_table()
        withUnsafeMutableBytes(of: &table) { target in
            target.copyMemory(from: UnsafeRawBufferPointer(start: raw, count: min(size, target.count)))
        }
        return table
    }

    /// The table's minimum size in bytes: four integers, two strings and seven functions. Fields that are added later
    /// come after these, and are optional for libraries of this ABI version.
    private static let minimumTableSize = 24 + 9 * MemoryLayout<UnsafeRawPointer>.size

    private static func incompatibilityError(_ name: String, _ reason: String, cause: String = "") -> StorageError {
        StorageError(
            .unsupported,
            "the library is not a compatible backend plugin: \(reason); build it with this version's kv_backend.h",
            cause: cause, path: name)
    }

    private static func loaderMessage() -> String { dlerror().map { String(cString: $0) } ?? "" }
}
