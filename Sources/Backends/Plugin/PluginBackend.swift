import KVByteStore
public import KVProtocols

/// A backend that is loaded from a separately built shared library. `kv_backend.h` defines the interface.
///
/// Arguments are checked before they reach the plugin, and its results are not trusted: records are verified, scans
/// must be in order, lengths must be valid, and result codes must be known. Reads run concurrently with each other, and
/// with `apply` if the plugin allows it. `close` waits for running calls. The library's code runs in this process, with
/// all of the process's privileges.
public final class PluginBackend: StorageBackend {
    /// The entry for the registry: type `plugin`. The option `library` names the shared library, and all other options
    /// are passed to the plugin.
    public static let factory = BackendFactory(
        type: "plugin", summary: "a backend loaded from a shared library: docs/plugins.md", declaring: [],
        loadsLibrary: true,
        describe: { options throws(StorageError) in
            let library = try PluginBackend.library(BackendContext(path: "", partitions: 1, options: options))
            var description = BackendDescription(durable: library.capabilities.durable)
            if let optionsFunction = library.optionsFunction {
                description.libraryOptions = try PluginOptions.read(optionsFunction)
            }
            return description
        },
        open: { context throws(StorageError) in try PluginBackend(context) })

    /// The option that names the library: a path with a slash, relative to the working directory, or a bare name, which
    /// is resolved through the system's library search path.
    public static let libraryOption = BackendFactory.libraryOption

    /// The capabilities that the library reports.
    public var capabilities: BackendCapabilities { adapter.capabilities }

    private let adapter: RecordAdapter

    /// Loads the library and opens the store, or creates it in an empty directory.
    /// - Throws: `.invalid` if the library is missing or can't be loaded, `.unsupported` if it is not a plugin for this
    ///   version of the interface, and the plugin's own errors.
    public init(_ context: BackendContext) throws(StorageError) {
        let library = try PluginBackend.library(context)
        let store = try PluginStore(library, context)
        adapter = RecordAdapter(store, library.capabilities, context, violationPrefix: store.violationMessagePrefix)
    }

    /// The backend type that is recorded in this plugin's data directories: `plugin:` followed by the plugin's own
    /// name, so that one plugin never opens the directory of another. Loads the library.
    public static func directoryType(_ context: BackendContext) throws(StorageError) -> String {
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

    /// See `StorageBackend.version`. Requests only the record's header, which is its first 38 bytes.
    public func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try adapter.version(partition, key)
    }

    /// See `StorageBackend.metadata`.
    public func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try adapter.metadata(scope, name)
    }

    /// See `StorageBackend.scan`.
    public func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try adapter.scan(request) }

    /// See `StorageBackend.apply`. Copies the batch once. A failure poisons the backend: it rejects further calls until
    /// it is reopened. The exceptions are the errors after which the plugin interface allows further calls, such as
    /// `.full`.
    public func apply(_ batch: [StorageOperation]) throws(StorageError) { try adapter.apply(batch) }

    /// See `StorageBackend.statistics`. The plugin's statistics, and the free space of the file system.
    public func statistics() throws(StorageError) -> BackendStatistics { try adapter.statistics() }

    /// Waits for running reads, then closes the plugin's store.
    public func close() throws(StorageError) { try adapter.close() }

    /// Waits for running reads, then has the plugin close its store and delete the data.
    public func destroy() throws(StorageError) { try adapter.destroy() }
}
