version: 1
builder:
  configs:
    - platform: linux
      documentation_targets:
        - KVStore
        - KVStoreTesting
        - KVProtocols
        - KVClient
        - KVTransfer
        - KVServer
        - KVConformance
        - KVBackends
        - KVByteStore
        - KVBackendExport
