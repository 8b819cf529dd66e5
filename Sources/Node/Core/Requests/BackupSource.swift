public import KVProtocols
public import KVReplication

/// Backup and restore requests for any partition, which the node forwards to the partition's leader. Thread-safe.
public protocol BackupSource: Sendable {
    /// The cluster map; `nil` until the node has joined a cluster.
    func clusterMap() async -> ClusterMap?

    /// Returns the next page of a point-in-time scan: at most about 4 MiB, plus one value.
    /// `.complete` means that all records of the scan are committed.
    func backUp(_ partition: PartitionID, _ request: BackupRequest) async -> BackupReply

    /// Takes a cut across the backup's partitions, at which each scan begins a pass. Needs `ClusterLevel.cuts`.
    func cutBackup(_ id: BackupID) async -> BackupCutResult

    /// Keeps the backup's scans alive, or ends them. Returns the partitions whose changes the client should download
    /// now, because their leaders are short of memory. Needs `ClusterLevel.cuts`.
    func pollBackup(_ id: BackupID, ends: Bool) async -> [PartitionID]

    /// Durably makes the first component of the partition's future versions at least `counter`.
    /// Returns `false` if the change was not confirmed within two seconds; it may still take
    /// effect.
    func raiseVersions(in partition: PartitionID, to counter: UInt64) async -> Bool
}
