public import KVProtocols

/// A leader's statement of what its backend returned for a listing in one partition, for another replica to confirm
/// (rule 14).
public struct ScanClaim: Hashable, Sendable {
    /// The keys in `after < key <= through` that have the listing's prefix. `nil` means no bound.
    public struct Interval: Hashable, Sendable {
        public var after: Key?
        public var through: Key?
        /// The number of records that the leader found. It only sizes the scans that check the claim.
        public var count: Int

        public init(after: Key?, through: Key?, count: Int) {
            self.after = after
            self.through = through
            self.count = count
        }
    }

    public var partition: PartitionID
    /// The total of the partition's digest. Replicas with the same total have stored the same records. Without
    /// comparing it, a lagging replica could confirm the absence of a record that the leader's backend has dropped.
    public var digest: UInt64
    /// The scanned keys. A listing leaves gaps where it skips the rest of a group, or tombstones that it has verified
    /// before.
    public var intervals: [Interval]
    /// The sum of `PartitionDigest.hash` over the records in the intervals, including tombstones.
    public var versions: UInt64

    public init(partition: PartitionID, digest: UInt64, intervals: [Interval], versions: UInt64) {
        self.partition = partition
        self.digest = digest
        self.intervals = intervals
        self.versions = versions
    }
}
