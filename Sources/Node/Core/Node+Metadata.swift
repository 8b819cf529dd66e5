public import KVProtocols
import KVStorage

extension Node {
    /// The names of all metadata records that a node keeps in its backend, except the storage layer's records.
    /// - Throws: the errors of `StorageBackend.metadata`.
    public static func metadataNames(in backend: any StorageBackend) throws(StorageError) -> [String] {
        try metadataNames(in: backend, partitions: Slot.count)
    }

    package static func metadataNames(in backend: any StorageBackend, partitions: Int) throws(StorageError) -> [String]
    {
        var names = [ClusterState.identityMetadataKey, ClusterState.fenceMetadataKey, NodeStorage.mapHeaderKey]
        for mapPartSet in 0...1 {
            var part = 0
            while try backend.metadata(.node, NodeStorage.mapPartKey(mapPartSet, part)) != nil {
                names.append(NodeStorage.mapPartKey(mapPartSet, part))
                part += 1
            }
        }
        names += [
            RollbackGuard.historyName, PeerMarks.metadataName, ClusterState.leftBehindMetadataKey,
            ClusterState.lastServedMetadataKey,
        ]
        names += (0..<partitions).map { PartitionStore.quarantineMetadataName(of: PartitionID(UInt16($0))) }
        return names + (try SystemImage.metadataNames(in: backend))
    }
}
