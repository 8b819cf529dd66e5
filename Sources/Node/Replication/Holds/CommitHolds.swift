public import KVProtocols

/// A position in the order of one leader's proposals.
public struct PartitionCut: Hashable, Sendable {
    /// The epoch of the membership in which the leader was elected.
    public var epoch: UInt64
    public var ballot: Ballot
    /// The sequence number of the first proposal after the cut.
    public var sequence: UInt64

    public init(epoch: UInt64, ballot: Ballot, sequence: UInt64) {
        self.epoch = epoch
        self.ballot = ballot
        self.sequence = sequence
    }
}

/// The keys whose writes a hold delays.
package struct HeldRange: Sendable {
    private let prefix: [UInt8]
    private let after: Key?
    private let last: Key?

    /// Creates the range of the keys that have the prefix, from `after` (exclusive) through `last`. A `nil` bound is
    /// open.
    package init(prefix: [UInt8], after: Key? = nil, through last: Key? = nil) {
        self.prefix = prefix
        self.after = after
        self.last = last
    }

    func contains(_ key: Key) -> Bool {
        key.hasPrefix(prefix) && after.map { $0 < key } != false && last.map { key <= $0 } != false
    }
}

/// A leader's intact holds, and the commits that wait for them.
struct CommitHolds: Sendable {
    struct Hold: Sendable {
        let id: UInt64
        /// The sequence number of the first proposal that the hold may delay.
        let cut: UInt64
        let range: HeldRange
        /// The time from which a commit no longer waits, but breaks the hold.
        let limit: UInt64
    }

    var intact: [Hold] = []
    /// The proposals that have a write quorum, but do not count as chosen yet.
    var heldSequences: [UInt64] = []

    /// Returns whether a commit must wait. If not, the holds that cover it are broken, and are removed.
    /// - Parameter covers: whether the commit would reveal a write that the hold excludes.
    mutating func delaysCommit(now: UInt64, covers: (Hold) -> Bool) -> Bool {
        if intact.contains(where: { now < $0.limit && covers($0) }) { return true }
        intact.removeAll { now >= $0.limit && covers($0) }
        return false
    }
}
