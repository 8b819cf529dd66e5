public import CPlugin
import KVBackendExport
import KVProtocols
import KVSQLiteBackend

/// An engine in Swift as a shared library, which the tests load like any other plugin: here the one for SQLite.
@_cdecl("kv_backend_plugin")
public func plugin(_ hostABI: UInt32) -> UnsafePointer<kv_backend_table>? {
    ExportedBackend.table(
        of: BackendFactory(
            type: "swift_sqlite", summary: "SQLite, exported", options: SQLiteBackend.factory.options,
            open: SQLiteBackend.factory.open),
        capabilities: BackendCapabilities(
            atomicBatches: true, durable: true, orderedScan: true, maximumValueLength: 32 << 20), for: hostABI)
}
