// The routes' interfaces use the JSON scanner and writer.
@_exported import KVJSON
