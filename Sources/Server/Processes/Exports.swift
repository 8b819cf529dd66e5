// The CLI shares the terminal, threads and files with the servers that it runs.
@_exported import KVSystem
