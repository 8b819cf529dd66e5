/// Identifies the backend that a node is serving from.
package struct BackendLabel: Hashable, Sendable {
    /// The type in the configuration, such as `lmdb` or `plugin`.
    package var type: String
    /// The backend's own name. It differs from `type` only for a plugin, which chooses its name.
    package var name: String

    package init(type: String, name: String? = nil) {
        self.type = type
        self.name = name ?? type
    }
}
