import KVProtocols
import KVReplication

/// Backups are tested on real nodes, in Tests/System/Backup.
extension ScriptedNode {
    func clusterMap() async -> ClusterMap? { nil }
    func backUp(_ partition: PartitionID, _ request: BackupRequest) async -> BackupReply { BackupReply(.waiting) }
    func cutBackup(_ id: BackupID) async -> BackupCutResult { .failed(unavailable: []) }
    func pollBackup(_ id: BackupID, ends: Bool) async -> [PartitionID] { [] }
    func raiseVersions(in partition: PartitionID, to counter: UInt64) async -> Bool { false }
}
