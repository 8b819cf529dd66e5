internal import CAssets

extension ClusterConfiguration {
    /// A JSON Schema (draft 2020-12) of the configuration file, for editors. Its source is
    /// `Assets/cluster.schema.json`, which the `configs` directory links to. The schema cannot express the constraints
    /// between values that `load` checks.
    public static let schemaText: String = {
        let file = kv_configuration_schema()
        return String(decoding: UnsafeBufferPointer(start: file.bytes, count: file.count), as: UTF8.self)
    }()
}
