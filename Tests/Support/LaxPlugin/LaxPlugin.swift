import KVBackendExport
import KVLaxBackend
import KVProtocols
import KVSQLiteBackend

/// `LaxBackend` for the commands of `kv`, which load only plugins.
@_cdecl("kv_backend_plugin")
public func laxPlugin(_ hostABI: UInt32) -> UnsafeRawPointer? {
    var habits = LaxBackend.Quirks()
    (habits.claimsGuarantees, habits.derivesPartitions, habits.maximumValueLength) = (true, false, (1 << 20) + 64)
    let factory = LaxBackend.factory("lax", over: SQLiteBackend.factory, habits: habits)
    return UnsafeRawPointer(ExportedBackend.table(of: factory, capabilities: habits.capabilities, for: hostABI))
}
