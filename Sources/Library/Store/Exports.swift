// An application needs to import only this module, which re-exports the client, its snapshot calls and the few
// `KVProtocols` types that the API uses.
@_exported public import KVClient
@_exported public import KVTransfer

@_exported public import struct KVProtocols.BackendFactory
@_exported public import enum KVProtocols.OptionValue
@_exported public import struct KVProtocols.ReplicationPolicy
@_exported public import struct KVProtocols.StorageError
@_exported public import struct KVProtocols.Version
