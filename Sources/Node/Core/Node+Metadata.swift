public import KVProtocols
import KVStorage

extension Node {
    /// The names of all metadata that a node keeps in its backend, apart from the storage's own.
    /// - Throws: what `metadata` throws.
    public static func metadataNames(in backend: any StorageBackend) throws(StorageError) -> [String] {
        var names = [ClusterState.identityName, ClusterState.fenceName, NodeStorage.headName]
        for set in 0...1 {
            var part = 0
            while try backend.metadata(.node, NodeStorage.name(set, part)) != nil {
                names.append(NodeStorage.name(set, part))
                part += 1
            }
        }
        return names + (try SystemImage.metadataNames(in: backend))
    }
}
