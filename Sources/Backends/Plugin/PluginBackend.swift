import KVByteStore
public import KVProtocols

/// An engine from a shared library that was built without this program; `kv_backend.h` is the interface between them.
///
/// Arguments are checked before they reach the engine, and its answers are not trusted: records are verified, scans
/// must be in order, lengths possible, and codes known. Reads run concurrently with each other, and with `apply` if the
/// engine allows it; `close` waits for them. The library's code runs in this process, with all its rights.
public final class PluginBackend: StorageBackend {
    /// The entry for the registry: type `plugin`; option `library` names the shared library, others are the engine's.
    public static let factory = BackendFactory(
        type: "plugin", summary: "a backend loaded from a shared library: docs/plugins.md", declaring: [],
        loadsLibrary: true,
        describe: { options throws(StorageError) in
            let library = try PluginBackend.library(BackendContext(path: "", partitions: 1, options: options))
            var description = BackendDescription(durable: library.capabilities.durable)
            if let entry = library.options { description.libraryOptions = try PluginOptions.read(entry) }
            return description
        },
        open: { context throws(StorageError) in try PluginBackend(context) })

    /// The option that names the library: a path with a slash, relative to the working directory, or a bare name, which
    /// is looked for where the system looks for libraries.
    public static let libraryOption = BackendFactory.libraryOption

    /// The capabilities that the library reports.
    public var capabilities: BackendCapabilities { adapter.capabilities }

    private let adapter: RecordAdapter

    /// Loads the library and opens the store, or creates it in an empty folder.
    /// - Throws: `.invalid` when the library is missing or can't be loaded, `.unsupported` when it is no engine for
    ///   this version of the interface, and the engine's own errors.
    public init(_ context: BackendContext) throws(StorageError) {
        let library = try PluginBackend.library(context)
        let store = try PluginStore(library, context)
        adapter = RecordAdapter(store, library.capabilities, context, violation: store.violation)
    }

    /// The marker for a data folder of this engine: `plugin:` and the engine's own name, so that one engine never opens
    /// another's folder. Loads the library.
    public static func folderType(_ context: BackendContext) throws(StorageError) -> String {
        "plugin:\(try library(context).type)"
    }

    private static func library(_ context: BackendContext) throws(StorageError) -> PluginLibrary {
        guard let name = context.options[libraryOption]?.string else {
            throw StorageError(
                .invalid, "the backend \"plugin\" needs a shared library; set library to its path")
        }
        return try PluginLibrary(name)
    }

    /// See `StorageBackend.read`.
    public func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try adapter.read(partition, key)
    }

    /// See `StorageBackend.version`: asks for the first 38 bytes of the record.
    public func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try adapter.version(partition, key)
    }

    /// See `StorageBackend.metadata`.
    public func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try adapter.metadata(scope, name)
    }

    /// See `StorageBackend.scan`.
    public func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try adapter.scan(request) }

    /// See `StorageBackend.apply`. Copies the batch once. A failure that the interface does not call harmless poisons.
    public func apply(_ batch: [StorageOperation]) throws(StorageError) { try adapter.apply(batch) }

    /// See `StorageBackend.statistics`. The engine's figures, and the free space of the file system.
    public func statistics() throws(StorageError) -> BackendStatistics { try adapter.statistics() }

    /// Waits for running reads, then closes the engine.
    public func close() throws(StorageError) { try adapter.close() }

    /// Waits for running reads, then makes the engine close and remove its data.
    public func destroy() throws(StorageError) { try adapter.destroy() }
}
