/// The durable state that a member keeps for a partition, in addition to its records.
public struct PartitionState: Hashable, Sendable, Codable {
    public var membership: Membership
    /// The highest ballot that this member has promised. It accepts no message with a lower ballot.
    public var promised: Ballot
    /// The counter that fences messages sent before tombstones were purged. The member accepts no message with a lower
    /// purge epoch, because such a message may carry purged records.
    public var purgeEpoch: UInt64

    public static let empty = PartitionState(membership: .none, promised: .zero, purgeEpoch: 0)

    public init(membership: Membership, promised: Ballot, purgeEpoch: UInt64) {
        self.membership = membership
        self.promised = promised
        self.purgeEpoch = purgeEpoch
    }

    private enum CodingKeys: String, CodingKey {
        case promised
        case membership = "configuration"
        case purgeEpoch = "purge_epoch"
    }
}
