import KVController
import KVNode
package import KVProtocols

/// The metadata that a data directory can hold, which a backend cannot list.
package enum StoredMetadata {
    /// The names of both kinds of process, because a directory does not record which one has used it.
    package static func names(in backend: any StorageBackend) throws(StorageError) -> [String] {
        try Node.metadataNames(in: backend) + Controller.metadataNames(in: backend)
    }
}
