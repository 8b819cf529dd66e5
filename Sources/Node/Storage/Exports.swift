// The disk, thread and clock types of `KVSystem` are part of this module's interface, so they are re-exported.
@_exported import KVSystem
