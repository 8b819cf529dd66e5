public import CPlugin
public import KVByteStore
public import KVProtocols

/// Exports a backend written in Swift as a plugin that any `kv` can load. See docs/writing-a-backend.md.
///
///     @_cdecl("kv_backend_plugin")
///     public func plugin(_ hostABI: UInt32) -> UnsafeRawPointer? {
///         ExportedBackend.table(of: MyStore.self, for: hostABI)
///     }
///
/// A library can hold only one backend, because the C functions have no parameter that selects a backend. The function
/// table is created at the first call, and is `nil` if the host has a different ABI version.
public enum ExportedBackend {
    /// The function table of a `ByteStore`. The plugin stores its data in the same format as the store's `factory`.
    public static func table(of store: (some ByteStore).Type, for hostABI: UInt32) -> UnsafeRawPointer? {
        let storeDefinition = ByteStoreDefinition(store)
        var capabilities = ByteStoreDefinition.capabilities
        // The host (the `kv` process that loads the plugin) puts the record's header in front of each value, so the
        // limit must include the header.
        capabilities.maximumValueLength += RecordHeader.length
        let definition = ExportedTable.Definition(
            factory: store.factory, capabilities: capabilities, open: storeDefinition.open)
        return UnsafeRawPointer(ExportedTable.pointer(definition, for: hostABI))
    }

    /// The function table of a `StorageBackend`.
    ///
    /// The node passes its records and metadata to a plugin as plain bytes. The backend receives each of them as the
    /// value of a `Record` whose version is zero.
    ///
    /// If the node has `P` partitions, the backend is opened with `2 * P + 1`. The records of the node's partition `p`
    /// are in the backend's partition `p`, the metadata of `p` in `P + p`, and the node's own metadata in `2 * P`. The
    /// backend's key count therefore includes metadata.
    /// - Parameters:
    ///   - factory: opens the backend.
    ///   - capabilities: the backend's capabilities, which must not depend on how it is opened. `maximumValueLength`
    ///     must allow for a value of 1 MiB plus the 64 bytes that a node adds to describe the value.
    ///   - hostABI: the version of the plugin interface that the node has requested.
    public static func table(
        of factory: BackendFactory, capabilities: BackendCapabilities, for hostABI: UInt32
    ) -> UnsafePointer<kv_backend_table>? {
        let definition = ExportedTable.Definition(factory: factory, capabilities: capabilities) {
            context throws(StorageError) in try ExportedStore(factory, context)
        }
        return ExportedTable.pointer(definition, for: hostABI)
    }

    /// The return value for the optional plugin function `kv_backend_options`, which `kv config check` uses to validate
    /// options before a node starts. The list is created at the first call.
    public static func options(_ declarations: [OptionDeclaration]) -> UnsafeRawPointer? {
        ExportedOptions.declarationArray(declarations)
    }
}
