import KVProtocols

/// The leader's view of one member.
struct PeerProgress: Sendable {
    /// Whether the member has promised this leader's ballot.
    var hasPromised = false
    var prepareSentAt: UInt64 = 0
    /// A bit mask of the digest buckets in which the member may lack records.
    var lackingBuckets: UInt64 = 0
    /// A bit mask of the buckets in which the member's digest differed from the leader's when both promised.
    private(set) var differingBuckets = UInt64.max
    /// Whether the member was empty when it promised and has not been repaired yet. If so, all records that the member
    /// has now came from this leader.
    var startedEmpty = false
    /// The earliest time at which a repair of the member may start. Repairs are postponed when the member's records are
    /// corrupt.
    var repairAllowedAt: UInt64 = 0
    /// Limits how many unacknowledged requests are resent, and how often.
    var resendWindow = ResendWindow()
    /// The member's progress in acknowledging proposals, by their sequence numbers.
    var ackProgress = ResponseProgress()
    var isInSync: Bool { hasPromised && lackingBuckets == 0 }

    /// Records the member's promise.
    /// - Parameter differing: the buckets in which the leader's digest differed from `digest`.
    mutating func recordPromise(_ digest: PartitionDigest, differing: UInt64) {
        hasPromised = true
        lackingBuckets |= differing
        differingBuckets = differing
        startedEmpty = differing != 0 && digest == PartitionDigest()
    }
}

extension Leadership {
    func isInSync(_ index: Int) -> Bool { peers[index].isInSync && repair?.member != index }

    /// Records that these members may lack the newest record of the key. The leader itself is never marked, because its
    /// records are the reference for the other members.
    mutating func markPossiblyMissing(_ key: Key, on set: Electorate.Set) {
        let bit = PartitionDigest.bit(of: key)
        for index in peers.indices where set & ~ownBit & Electorate.bit(at: index) != 0 {
            peers[index].lackingBuckets |= bit
        }
    }

    /// Schedules every request that still awaits a response for resending at the next opportunity.
    mutating func resendSoon() {
        proposals.resendSoon()
        for key in queries.keys { queries[key]?.sentAt = 0 }
        for key in copiesForMove.keys { copiesForMove[key]?.sentAt = 0 }
        for index in peers.indices {
            peers[index].prepareSentAt = 0
            peers[index].resendWindow = ResendWindow()
            peers[index].ackProgress = ResponseProgress()
        }
        queryResponses = ResponseProgress()
        sync?.sentAt = 0
        repair?.resendSoon()
        confirmation.resendSoon()
    }

    /// Repeats `prepare` to the members that have not promised this leader's ballot, because they do not count towards
    /// a quorum until they have.
    mutating func requestPromises(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        let reachable = replica.reachable & ~ownBit
        for (index, node) in replica.electorate.nodes.enumerated() where reachable & Electorate.bit(at: index) != 0 {
            guard !peers[index].hasPromised, turn.now >= peers[index].prepareSentAt + replica.settings.retransmitTimeout
            else {
                continue
            }
            peers[index].prepareSentAt = turn.now
            replica.send(.prepare(replica.state.membership, isForced: true), to: node, in: &turn)
        }
    }
}
