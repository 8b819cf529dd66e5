import KVFileBackend
import KVMemoryBackend
import KVPluginBackend
public import KVProtocols
import KVSplittingBackend

#if LMDB
import KVLMDBBackend
#endif
#if SQLite
import KVSQLiteBackend
#endif

/// The built-in backends. Other backends are either loaded from a shared library by the `plugin` backend, or are in a
/// list of factories that an embedding program passes to `open`.
///
/// The built-in factories (except `memory`) write a small marker file, `.backend-type`, into the data directory. They
/// reject a directory that holds another backend's data or was created for a different number of partitions; see
/// `FolderMarker`.
public enum BackendRegistry {
    /// The factories of all built-in backends, in the order of `kv backend list`. `rocksdb` also needs its library; see
    /// `isInstalled`.
    public static let standard: [BackendFactory] = {
        var list = [MemoryBackend.factory, FolderMarker.guarding(FileBackend.factory)]
        #if SQLite
        list.append(FolderMarker.guarding(SQLiteBackend.factory))
        #endif
        #if LMDB
        list.append(FolderMarker.guarding(LMDBBackend.factory))
        #endif
        // Loading the RocksDB library with the type `plugin` writes the same marker as the type `rocksdb`, so either
        // type can open the directory.
        list.append(FolderMarker.guarding(RocksDBPlugin.factory()) { _ in RocksDBPlugin.marker })
        list.append(
            FolderMarker.guarding(PluginBackend.factory) { context throws(StorageError) in
                try PluginBackend.directoryType(context)
            })
        return list
    }()

    /// The backend for new configurations: `lmdb`, unless it was not compiled in.
    public static let defaultType = ["lmdb", "sqlite"].first { isInstalled(type: $0) } ?? "file"

    /// Whether this machine can use the type: true for compiled-in types, and for `rocksdb` if its library loads.
    /// Always true for `plugin`, whose `loadsLibrary` flag means that the configuration names the library. False for an
    /// unknown type.
    public static func isInstalled(type: String, in list: [BackendFactory] = standard) -> Bool {
        guard let factory = list.first(where: { $0.type == type }) else { return false }
        return factory.loadsLibrary || (try? factory.describe([:])) != nil
    }

    /// Returns the backend type to configure for a directory whose `FolderMarker` records the type `marker`. Returns
    /// `nil` if the marker belongs to a plugin other than RocksDB, because such a directory also needs a `library`
    /// setting.
    public static func type(forMarker marker: String) -> String? {
        if marker == RocksDBPlugin.marker { return RocksDBPlugin.type }
        return marker.hasPrefix("plugin:") ? nil : marker
    }

    /// The type that a backend with these options records in its `FolderMarker`, such as `lmdb` or `plugin:rocksdb`.
    /// Loads the library of a `plugin`.
    package static func marker(
        type: String, options: [String: OptionValue], in list: [BackendFactory] = standard
    ) throws(StorageError) -> String {
        if type == RocksDBPlugin.type { return RocksDBPlugin.marker }
        guard type == PluginBackend.factory.type, try factory(type: type, in: list).loadsLibrary else { return type }
        return try PluginBackend.directoryType(BackendContext(path: "", partitions: 1, options: options))
    }

    /// Describes which files belong to the backend in a data directory whose `FolderMarker` records the type `marker`.
    package static func files(marker: String, in list: [BackendFactory] = standard) -> BackendFiles {
        list.first { $0.type == type(forMarker: marker) }?.files ?? .unknown
    }

    /// The backends that may have been left out at compile time, as a map from type to package trait.
    private static let traits = ["sqlite": "SQLite", "lmdb": "LMDB"]

    /// The factory whose `type` is exactly `type`. O(number of backends).
    /// - Parameters:
    ///   - type: the backend's type in a configuration.
    ///   - list: the factories to search; `standard` unless an embedding program has its own list.
    /// - Throws: `.unsupported` if the backend exists but was not compiled in, and `.invalid` if no backend has that
    ///   name. Both messages list the available types.
    public static func factory(
        type: String, in list: [BackendFactory] = standard
    ) throws(StorageError) -> BackendFactory {
        if let found = list.first(where: { $0.type == type }) { return found }
        let availableTypes = list.map(\.type).joined(separator: ", ")
        if let trait = traits[type] {
            throw StorageError(
                .unsupported,
                "the backend \"\(type)\" was not compiled in; build with --traits \(trait), or use one of: "
                    + availableTypes)
        }
        throw StorageError(.invalid, "there is no backend \"\(type)\"; use one of: \(availableTypes)")
    }

    /// Opens `context.path` with the backend `type`, after checking the names of its options. A plugin checks its own
    /// options. The returned backend stores values of up to 64 MiB, regardless of the underlying backend's limit.
    /// - Throws: the errors of `factory(type:in:)` and of the backend's `open`, and `.invalid` for an unknown option.
    public static func open(
        type: String, _ context: BackendContext, in list: [BackendFactory] = standard
    ) throws(StorageError) -> any StorageBackend {
        let factory = try factory(type: type, in: list)
        let acceptsAnyOption = factory.loadsLibrary
        let unknownOptions = context.options.keys.filter { !acceptsAnyOption && !factory.options.contains($0) }.sorted()
        guard unknownOptions.isEmpty else {
            let known =
                factory.options.isEmpty
                ? "it takes no options" : "valid options: " + factory.options.joined(separator: ", ")
            throw StorageError(
                .invalid, "the backend \"\(type)\" has no option \(unknownOptions.joined(separator: ", ")); \(known)")
        }
        return try splittingLongValues(factory.open(context), context)
    }

    private static func splittingLongValues(
        _ backend: any StorageBackend, _ context: BackendContext
    ) throws(StorageError) -> any StorageBackend {
        do throws(StorageError) {
            // A store that already has split values needs the wrapper even if the backend's limit is now high enough,
            // as it may be in a newer build of a plugin.
            //
            // The wrapper calls the closure below before it splits its first value. The closure returns the random
            // number with which the wrapper tells its own records from clients' data.
            let hasSplitValues = try FolderMarker.hasSplitValues(context.path)
            guard hasSplitValues || backend.capabilities.maximumValueLength < SplittingBackend.maximumValueLength else {
                return backend
            }
            return try SplittingBackend(backend, partitions: context.partitions, wasSplitBefore: hasSplitValues) {
                () throws(StorageError) in
                try FolderMarker.recordSplitValues(in: context.path)
                return .random(in: .min ... .max)
            }
        } catch {
            try backend.close()
            throw error
        }
    }
}
