import KVController
import KVNode
package import KVProtocols

/// The metadata names that a data directory can hold, which a backend cannot list.
package enum StoredMetadata {
    /// The names that nodes and controllers use, because a directory does not record which of the two has used it.
    package static func names(in backend: any StorageBackend) throws(StorageError) -> [String] {
        try Node.metadataNames(in: backend) + Controller.metadataNames(in: backend)
    }
}
