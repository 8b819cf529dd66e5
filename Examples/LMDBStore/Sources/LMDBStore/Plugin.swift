import KVBackendExport

@_cdecl("kv_backend_plugin")
public func plugin(_ hostABI: UInt32) -> UnsafeRawPointer? { ExportedBackend.table(of: LMDBStore.self, for: hostABI) }

@_cdecl("kv_backend_options")
public func options() -> UnsafeRawPointer? { ExportedBackend.options(LMDBStore.options) }
