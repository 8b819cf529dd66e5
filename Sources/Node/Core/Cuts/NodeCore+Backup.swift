import KVPeers
import KVProtocols
import KVReplication

/// The requests of a backup from one moment that concern all its partitions. They need `ClusterLevel.cuts`.
extension NodeCore {
    private static let backupPollMilliseconds: UInt64 = 500

    /// Makes one attempt to take a cut, at which every scan of the backup begins a pass.
    func cutBackup(
        _ id: BackupID, after previous: CutAttempt?, deadline: UInt64,
        completion: @escaping @Sendable (CutAttempt) -> Void
    ) {
        let partitions: Range<Int> = Slot.partitions(matching: id.prefix, of: context.settings.partitions)
        let groups: [LeaderReply] = peerRequests.leaders(of: partitions.map { PartitionID(UInt16($0)) })
        cuts.attempt(groups, .backup(id), after: previous, deadline: deadline, completion: completion)
    }

    /// Keeps the backup's scans alive, or ends them. It asks every node, because this one may not know all leaders.
    /// - Parameter completion: receives the partitions whose changes the client should download now.
    func pollBackup(_ id: BackupID, ends: Bool, completion: @escaping @Sendable ([PartitionID]) -> Void) {
        let nodes: [LeaderReply] = (peers.connected.sorted() + [cluster.me]).map {
            LeaderReply(leader: $0, partitions: [])
        }
        let request: ([PartitionID]) -> PeerRequest = { _ in .backupStatus(id, ends: ends) }
        peerRequests.send(to: nodes, deadline: context.now + Self.backupPollMilliseconds, request) { replies in
            completion(
                replies.flatMap { node -> [PartitionID] in
                    if case .backupStatus(let urgent)? = node.reply { urgent } else { [] }
                })
        }
    }
}

extension CutAttempt {
    var backupResult: BackupCutResult {
        guard broken.isEmpty, unavailable.isEmpty else { return .failed(unavailable: unavailable.sorted()) }
        let cuts: [(PartitionID, Version)] = passed.map {
            ($0.partition, Version(ballot: $0.cut.ballot, sequence: $0.cut.sequence))
        }
        return .passed(Dictionary(cuts) { first, _ in first })
    }
}
