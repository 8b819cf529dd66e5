// The CLI shares its terminal, thread and file utilities with the servers that it runs.
@_exported import KVSystem
