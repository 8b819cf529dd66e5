import KVProtocols

/// Detects a partition that keeps being quarantined. Wiping a partition does not repair a backend whose structure is
/// corrupt, such as a B-tree with keys out of order, so its rebuild would repeat forever.
struct QuarantineHistory {
    static let limit = 3

    private var last = CorruptionReport()
    private var counts: [PartitionID: Int] = [:]

    /// Counts the new quarantines in `report`, and returns a partition that has been quarantined `limit` times, if any.
    /// Call with each heartbeat's report.
    mutating func recurring(in report: CorruptionReport) -> PartitionID? {
        defer { last = report }
        guard report.quarantines > last.quarantines else { return nil }
        let added = report.quarantined.subtracting(last.quarantined)
        // If no partition is new, a quarantine has ended and begun again between two heartbeats. Count it for every
        // quarantined partition.
        for partition in added.isEmpty ? report.quarantined : added { counts[partition, default: 0] += 1 }
        return counts.filter { $0.value >= Self.limit }.keys.min()
    }
}
