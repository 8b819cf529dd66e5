version: 1
builder:
  configs:
    - platform: linux
      documentation_targets:
        - KVStore
        - KVStoreTesting
        - KVProtocols
        - KVClient
        - KVServer
        - KVConformance
        - KVBackends
        - KVByteStore
        - KVBackendExport
