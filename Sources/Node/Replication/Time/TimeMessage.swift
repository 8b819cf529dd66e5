/// The messages with which nodes compare their clocks: see `ClusterTime`. Times are in microseconds.
public enum TimeMessage: Hashable, Sendable {
    /// Requests a `reading`. `sentAt` is by the sender's boot clock. `hasStepped` means that the sender's wall clock
    /// has jumped, so the recipient should compare the clocks too.
    case query(sentAt: UInt64, hasStepped: Bool)
    /// The sender's wall clock and, if it has one, its agreed time, both since 1970.
    /// `queriedAt` is the query's `sentAt`.
    case reading(queriedAt: UInt64, wall: UInt64, agreed: UInt64?)
}
