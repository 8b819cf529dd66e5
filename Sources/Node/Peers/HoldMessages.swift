public import KVProtocols
public import KVReplication

/// The data that leaders read as of a cut across partitions.
public enum HoldSubject: Hashable, Sendable {
    /// A page of a listing, with the parameters of `PeerRequest.list`.
    case page(prefix: [UInt8], after: Key?, limit: UInt32, values: Bool, ListTrimming)
    /// The keys that have changed since the scans of a backup sent them.
    case backup(BackupID)
}

/// A partition, and the cut at which its leader began a hold.
public struct HeldPartition: Hashable, Sendable {
    public var partition: PartitionID
    public var cut: PartitionCut

    public init(partition: PartitionID, cut: PartitionCut) {
        self.partition = partition
        self.cut = cut
    }
}

/// The second round of a cut, for one node: as a leader, as a follower, or as both.
public struct HoldRelease: Hashable, Sendable {
    /// The recipient's hold, which ends; `nil` if it has none.
    public var hold: UInt64?
    /// The held partitions whose leadership the recipient must confirm with a read barrier.
    public var barriers: [PartitionID]
    /// The cuts of other leaders, which the recipient should confirm as a follower.
    public var confirmations: [HeldPartition]

    public init(hold: UInt64? = nil, barriers: [PartitionID] = [], confirmations: [HeldPartition] = []) {
        self.hold = hold
        self.barriers = barriers
        self.confirmations = confirmations
    }
}

/// The response to a `HoldRelease`.
public struct HoldResult: Hashable, Sendable {
    /// The partitions whose hold was intact, whose proposals before the cut are committed, and whose barrier, if one
    /// was requested, has passed.
    public var intact: [PartitionID] = []
    /// The partitions whose hold did not last.
    public var broken: [PartitionID] = []
    /// The partitions of `HoldRelease.confirmations` in which the sender still accepts the cut's epoch and ballot.
    public var confirmed: [PartitionID] = []
    /// The page that was read as of the cut, if any.
    public var page: Page?

    /// The fields of `PeerReply.list`.
    public struct Page: Hashable, Sendable {
        public var entries: [KeyRecord]
        public var resumeAfter: Key?
        public var unavailable: [PartitionID]
        public var trimmed: TrimmedParts

        /// Returns `nil` unless the reply is a page.
        public init?(_ reply: PeerReply) {
            guard case .list(let entries, let resumeAfter, let unavailable, let trimmed) = reply else { return nil }
            (self.entries, self.resumeAfter, self.unavailable, self.trimmed) = (
                entries, resumeAfter, unavailable, trimmed
            )
        }

        public var reply: PeerReply { .list(entries, resumeAfter: resumeAfter, unavailable: unavailable, trimmed) }
    }

    public init() {}
}
