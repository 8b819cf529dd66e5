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
    let options: PluginOptions.Entry?

    /// The function pointers of the plugin's table, all of which are non-null.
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
        typealias End = @convention(c) (OpaquePointer?, UnsafeMutablePointer<kv_error>?) -> Int32

        let open: Open
        let read: Read
        let scan: Scan
        let apply: Apply
        let statistics: Statistics
        let close: End
        let destroy: End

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
        let table = try PluginLibrary.table(PluginLibrary.symbol(handle, name), name)
        func unusable(_ what: String) -> StorageError { PluginLibrary.unusable(name, what) }
        guard let functions = Functions(table) else { throw unusable("its table lacks a required function") }
        guard let type = PluginText.bounded(table.type, 32), PluginText.isIdentifier(type) else {
            throw unusable("its type is not 1 to 32 bytes of a-z0-9_")
        }
        let longest = table.maximum_value_length
        guard longest >= PluginLibrary.minimumValueLimit else {
            throw unusable(
                "it stores values of at most \(longest) bytes; \(PluginLibrary.minimumValueLimit) are needed")
        }
        func has(_ flag: Int) -> Bool { table.capabilities & UInt64(flag) != 0 }
        self.name = name
        self.type = type
        self.functions = functions
        options = dlsym(handle, "kv_backend_options").map { unsafeBitCast($0, to: PluginOptions.Entry.self) }
        var capabilities = BackendCapabilities(
            atomicBatches: has(Int(KV_ATOMIC_BATCHES)), durable: has(Int(KV_DURABLE)),
            orderedScan: has(Int(KV_ORDERED_SCAN)),
            // To the plugin, the record's header is part of the value.
            maximumValueLength: Int(min(longest - UInt64(RecordHeader.length), UInt64(64 << 20))))
        capabilities.blockChecksums = has(Int(KV_BLOCK_CHECKSUMS))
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

    private static func symbol(_ handle: UnsafeMutableRawPointer, _ name: String) throws(StorageError) -> Entry {
        guard let symbol = dlsym(handle, "kv_backend_plugin") else {
            throw unusable(name, "it does not export kv_backend_plugin", cause: loaderMessage())
        }
        return unsafeBitCast(symbol, to: Entry.self)
    }

    private typealias Entry = @convention(c) (UInt32) -> UnsafePointer<kv_backend_table>?

    private static func table(_ entry: Entry, _ name: String) throws(StorageError) -> kv_backend_table {
        let host = UInt32(KV_BACKEND_ABI)
        guard let pointer = entry(host) else {
            throw unusable(name, "it does not support ABI version \(host), which this binary requires")
        }
        // In every ABI version, the table starts with its version and size. Another version's table may be shorter than
        // `kv_backend_table`.
        let raw = UnsafeRawPointer(pointer)
        let version = raw.loadUnaligned(as: UInt32.self)
        guard version == host else {
            throw unusable(name, "it implements ABI version \(version), but this binary requires \(host)")
        }
        let size = Int(raw.loadUnaligned(fromByteOffset: 4, as: UInt32.self))
        guard size >= sizeOfVersion1 else {
            throw unusable(name, "its table has \(size) bytes, but ABI version \(host) requires \(sizeOfVersion1)")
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
    private static let sizeOfVersion1 = 24 + 9 * MemoryLayout<UnsafeRawPointer>.size

    private static func unusable(_ name: String, _ what: String, cause: String = "") -> StorageError {
        StorageError(
            .unsupported,
            "the library is not a compatible backend plugin: \(what); build it with this version's kv_backend.h",
            cause: cause, path: name)
    }

    private static func loaderMessage() -> String { dlerror().map { String(cString: $0) } ?? "" }
}
