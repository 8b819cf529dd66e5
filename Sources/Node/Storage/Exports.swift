// Disks, threads and clocks are part of this module's interface.
@_exported import KVSystem
