import KVController
import KVNode
package import KVProtocols

/// Lists the names of all metadata entries that a data directory can hold, because backends have no way to list their
/// metadata.
package enum StoredMetadata {
    /// Returns both a node's and a controller's metadata names, because a directory does not record which kind of
    /// process has used it.
    package static func names(in backend: any StorageBackend) throws(StorageError) -> [String] {
        try Node.metadataNames(in: backend) + Controller.metadataNames(in: backend)
    }
}
