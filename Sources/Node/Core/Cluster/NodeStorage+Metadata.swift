import FoundationEssentials
import KVProtocols
import KVReplication
import KVStorage
import KVPeers

extension NodeStorage {
    /// Loads the node's metadata and commits a higher boot counter, which must be durable before any peer sees it.
    /// - Parameter newIncarnation: a random number above 0 that identifies this start of the node in its
    ///   `JournalHistory`. Only if the data directory is new does it also become the incarnation
    ///   (`NodeIdentity.incarnation`), which is the directory's ID.
    /// - Throws: `.foreign` for another node's directory, `.damaged`, and the backend's errors.
    func boot(_ settings: NodeSettings, newIncarnation: UInt64) throws -> ClusterState.Stored {
        try checkMetadata(partitions: settings.partitions)
        var identity =
            try loadMetadata(NodeIdentity.self, ClusterState.identityMetadataKey)
            ?? NodeIdentity(cluster: 0, node: NodeID(0), name: settings.name, incarnation: newIncarnation, boot: 0)
        guard identity.name == settings.name else {
            throw StorageError(
                .foreign,
                "the data directory belongs to node '\(identity.name)', not to '\(settings.name)'; give each node its own "
                    + "directory, or start this node under its old name")
        }
        identity.boot += 1
        var stored = ClusterState.Stored(
            identity: identity, map: try savedMap(partitions: settings.partitions),
            fence: try loadMetadata(UInt64.self, ClusterState.fenceMetadataKey) ?? 0)
        stored.leftBehind = try loadMetadata(LeftBehind.self, ClusterState.leftBehindMetadataKey)
        stored.lastServed = try loadMetadata(ClusterState.LastServed.self, ClusterState.lastServedMetadataKey)
        stored.peerMarks = try loadMetadata([JournalMark].self, PeerMarks.metadataName) ?? []
        stored.clusterTime = try loadMetadata(SavedTime.self, SavedTime.metadataName)
        stored.journalHistory = try loadMetadata(JournalHistory.self, RollbackGuard.historyName) ?? JournalHistory()
        stored.journalHistory.recordStart(boot: identity.boot, nonce: newIncarnation, journalPosition: durablePosition)
        stored.systemImage = try SystemImage(from: self, isExpected: stored.map?.system != nil)
        saveNodeMetadata(ClusterState.identityMetadataKey, try Array(JSONEncoder.sortedKeys.encode(identity)))
        commit()
        return stored
    }

    private func loadMetadata<Value: Decodable>(_ type: Value.Type, _ name: String) throws(StorageError) -> Value? {
        guard let bytes = try nodeMetadata(name) else { return nil }
        do {
            return try JSONDecoder().decode(type, from: Data(bytes))
        } catch {
            throw StorageError(
                .damaged,
                "the node's stored \(name) is corrupt; restore the data directory, or "
                    + StorageError.rebuildAdvice,
                cause: "\(error)")
        }
    }

    /// Rejects data whose metadata is missing. Otherwise the node would mistake the data for a leftover and wipe it.
    /// - Throws: `.damaged`, and the backend's errors.
    func checkMetadata(partitions: Int) throws(StorageError) {
        let hasIdentity = try nodeMetadata(ClusterState.identityMetadataKey) != nil
        let inconsistent = Set(inconsistentPartitions)
        for index in 0..<partitions {
            let store = PartitionStore(partition: PartitionID(UInt16(index)), storage: self)
            let lacksState = store.hasLostState || store.state == .empty && inconsistent.contains(store.partition)
            guard lacksState || !hasIdentity && store.state != .empty else { continue }
            throw StorageError(
                .damaged,
                "partition \(index) has data, but the backend has lost \(lacksState ? "its state" : "the node's identity"); "
                    + "restore the data directory, or \(StorageError.rebuildAdvice)")
        }
    }
}
