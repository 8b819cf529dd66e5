public import CPlugin
import KVBackendExport
import KVProtocols
import KVSQLiteBackend

/// A Swift backend, here SQLite, as a shared library that the tests load like any other plugin.
@_cdecl("kv_backend_plugin")
public func plugin(_ hostABI: UInt32) -> UnsafePointer<kv_backend_table>? {
    ExportedBackend.table(
        of: BackendFactory(
            type: "swift_sqlite", summary: "SQLite, exported", options: SQLiteBackend.factory.options,
            open: SQLiteBackend.factory.open),
        capabilities: BackendCapabilities(
            atomicBatches: true, durable: true, orderedScan: true, maximumValueLength: 32 << 20), for: hostABI)
}
