import KVProtocols
import KVReplication
import KVStorage

extension NodeStorage {
    /// Rejects data whose metadata is missing. The node would take it for a leftover and wipe it.
    /// - Throws: `.damaged`, and the backend's errors.
    func checkMetadata(partitions: Int) throws(StorageError) {
        let hasIdentity = try node(NodeCore.identityName) != nil
        let changed = Set(changedPartitions)
        for index in 0..<partitions {
            let store = PartitionStore(partition: PartitionID(UInt16(index)), storage: self)
            let lacksState = store.hasLostState || store.state == .empty && changed.contains(store.partition)
            guard lacksState || !hasIdentity && store.state != .empty else { continue }
            throw StorageError(
                .damaged,
                "partition \(index) has data, but the backend has lost \(lacksState ? "its state" : "the node's identity"); "
                    + "restore the data directory, or wipe it so that the node is rebuilt from the other replicas")
        }
    }
}
