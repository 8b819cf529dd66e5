import KVProtocols

/// Detects a partition that keeps being quarantined. Wiping a partition does not repair a backend whose structure is
/// corrupt, such as a B-tree with keys out of order, so its rebuild would repeat forever.
struct QuarantineHistory {
    /// The number of quarantines of one partition after which the whole backend counts as corrupt.
    static let recurrenceThreshold = 3

    private var previousReport = CorruptionReport()
    private var quarantineCounts: [PartitionID: Int] = [:]

    /// Counts the new quarantines in `report`, and returns a partition that has been quarantined `recurrenceThreshold`
    /// times, if any. Call with each heartbeat's report.
    mutating func recurringPartition(in report: CorruptionReport) -> PartitionID? {
        defer { previousReport = report }
        guard report.quarantines > previousReport.quarantines else { return nil }
        let added = report.quarantined.subtracting(previousReport.quarantined)
        // If no partition is new, a quarantine has ended and begun again between two heartbeats. Count it for every
        // quarantined partition.
        for partition in added.isEmpty ? report.quarantined : added { quarantineCounts[partition, default: 0] += 1 }
        return quarantineCounts.filter { $0.value >= Self.recurrenceThreshold }.keys.min()
    }
}
