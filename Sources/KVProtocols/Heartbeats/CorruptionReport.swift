/// The corruption that a node has detected. Counters restart with the process.
package struct CorruptionReport: Hashable, Sendable, Codable {
    /// The partitions whose replica on this node is currently quarantined as corrupt.
    package var quarantined: Set<PartitionID>
    /// The number of times that a replica was quarantined.
    package var quarantines: UInt64
    /// The number of verified reads in which two replicas disagreed.
    package var mismatches: UInt64

    package init(quarantined: Set<PartitionID> = [], quarantines: UInt64 = 0, mismatches: UInt64 = 0) {
        self.quarantined = quarantined
        self.quarantines = quarantines
        self.mismatches = mismatches
    }
}
