// Re-exported because the APIs for routes use the JSON scanner and writer.
@_exported import KVJSON
