import KVProtocols
import KVReplication

/// The scans that one backup from one moment has on this node, and their share of the node's memory for backups.
struct BackupMemory {
    let id: BackupID
    var scans: [(partition: PartitionID, usage: BackupUsage)]

    /// The backup's priority. It is as recent as its most recently used scan.
    var rank: BackupRank? { scans.map(\.usage.rank).max() }

    /// The largest queue counts for at most half of the share, which is its own limit, so that a page or a value that
    /// is larger than the share can still pass.
    func exceeds(_ share: Int) -> Bool {
        let largestQueue: Int = scans.map(\.usage.queueBytes).max() ?? 0
        let total: Int = scans.reduce(0) { $0 + $1.usage.changeBytes + $1.usage.queueBytes }
        return total - max(0, largestQueue - share / 2) > share
    }

    /// The partitions that the client should download now, the one that uses the most memory first. Empty while they
    /// need less than a quarter of the share.
    func urgentPartitions(share: Int) -> [PartitionID] {
        let backlogs = scans.map { (partition: $0.partition, bytes: $0.usage.changeBytes + $0.usage.unsentBytes) }
        guard backlogs.reduce(0, { $0 + $1.bytes }) > share / 4 else { return [] }
        return backlogs.filter { $0.bytes > 0 }.sorted { $0.bytes > $1.bytes }.map(\.partition)
    }

    var largestScan: PartitionID? {
        scans.max { $0.usage.changeBytes + $0.usage.queueBytes < $1.usage.changeBytes + $1.usage.queueBytes }?.partition
    }
}
