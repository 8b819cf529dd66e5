import KVProtocols

/// The state of the storage faults that return no error (stalls and corruption), and their effect on the node's
/// readiness.
struct StorageHealth: Sendable {
    /// The duration after which a sync is reported as hung. A busy disk can take seconds for a sync.
    static let stallMilliseconds: UInt64 = 5_000
    private static let maximumListedPartitions = 8

    /// How long the journal or the disk probe has been waiting for a sync.
    var syncWaitMilliseconds: UInt64 = 0
    /// How long the backend has been writing a batch that has exceeded its timeout; `nil` if there is no such batch.
    var hungFlushMilliseconds: UInt64?
    /// How long the core's event loop has been blocked; `nil` if it is responsive. See `CoreWatchdog`.
    var blockedMilliseconds: UInt64?
    var isBufferFull = false
    var corruption = CorruptionReport()
    /// Whether a replica that is quarantined here can be rebuilt, because a connected peer leads its partition.
    var isRebuilding = false

    var longestStallMilliseconds: UInt64 {
        max(syncWaitMilliseconds, hungFlushMilliseconds ?? 0, blockedMilliseconds ?? 0)
    }

    /// Whether the storage allows the node to report itself ready. The node stays ready with a quarantined replica if
    /// no peer leads that partition: no other node could serve the partition, and removing this node from a load
    /// balancer could make the intact keys unavailable too.
    var isReady: Bool {
        blockedMilliseconds == nil && syncWaitMilliseconds < Self.stallMilliseconds && !isRebuilding
            && (hungFlushMilliseconds == nil || !isBufferFull)
    }

    /// The active conditions, most severe first.
    var conditions: [HealthFinding] {
        var conditions: [HealthFinding] = []
        if let time = blockedMilliseconds {
            let message = "event loop blocked for \(time / 1_000) s, probably in a backend read: check the disk"
            conditions.append(HealthFinding(.eventLoopBlocked, message, milliseconds: time))
        }
        if syncWaitMilliseconds >= Self.stallMilliseconds {
            let message =
                "disk sync hung for \(syncWaitMilliseconds / 1_000) s, so it cannot store writes: check the disk"
            conditions.append(HealthFinding(.diskStalled, message, milliseconds: syncWaitMilliseconds))
        }
        if let time = hungFlushMilliseconds {
            let message =
                "backend flush hung for \(time / 1_000) s: check the disk, and whether another program holds a lock on "
                + "the backend's files"
            conditions.append(HealthFinding(.flushStalled, message, milliseconds: time))
        }
        if !corruption.quarantined.isEmpty { conditions.append(HealthFinding(.replicaQuarantined, quarantineMessage)) }
        return conditions
    }

    private var quarantineMessage: String {
        let count = corruption.quarantined.count
        var list = corruption.quarantined.sorted().prefix(Self.maximumListedPartitions).map(\.description).joined(
            separator: ", ")
        if count > Self.maximumListedPartitions { list += " and \(count - Self.maximumListedPartitions) more" }
        return "corrupt \(count == 1 ? "replica of partition" : "replicas of partitions") \(list) quarantined"
            + (isRebuilding
                ? " until rebuilt from peers: check the disk"
                : ", with no leader to rebuild from: if this persists, bring back the other replicas, restore a backup or run kv recover")
    }
}
