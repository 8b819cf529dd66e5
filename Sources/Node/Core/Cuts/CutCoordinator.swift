import KVPeers
import KVProtocols
import KVReplication

/// The result of one attempt to take a cut across partitions. Each requested partition is in exactly one of `passed`,
/// `broken` and `unavailable`.
struct CutAttempt: Sendable {
    /// The partitions whose cuts together were the committed state at one moment during the attempt.
    var passed: [HeldPartition] = []
    /// The partitions that an immediate retry may pass: a hold did not last, or followers did not confirm in time.
    var broken: [PartitionID] = []
    /// The partitions without a leader that responded and could take a cut.
    var unavailable: [PartitionID] = []
    /// Each leader's page, in which all partitions that have not passed are unavailable. A leader that did not respond
    /// has no reply.
    var pages: [LeaderReply] = []
    /// The time limit that the holds of a retry need, in milliseconds.
    var nextLimit: UInt64 = 0
    /// Whether a retry should have the leaders confirm themselves, because this node could not.
    var needsBarriers: Bool = false
}

/// Takes cuts across partitions, for this node's clients. See "Cuts" in docs/maintainers/protocol.md.
final class CutCoordinator {
    private static let minimumLimitMilliseconds: UInt64 = 10

    let context: CoreContext
    let cluster: ClusterState
    let holds: NodeHolds
    let requests: PeerRequests
    /// The usual duration of round 1, in milliseconds. It rises gradually and falls immediately, so that one stall does
    /// not lengthen later holds.
    private var roundMilliseconds: UInt64 = 0

    init(context: CoreContext, cluster: ClusterState, holds: NodeHolds, requests: PeerRequests) {
        self.context = context
        self.cluster = cluster
        self.holds = holds
        self.requests = requests
    }

    /// Runs both rounds once. Needs cluster level 12.
    /// - Parameter groups: the partitions, from `PeerRequests.leaders(of:)`.
    /// - Parameter previous: the attempt that this one retries, if any.
    /// - Parameter deadline: when round 1 stops waiting for leaders. Round 2 may end up to 500 ms later.
    /// - Parameter completion: called once, on the core's thread. It must not step a state machine.
    func attempt(
        _ groups: [LeaderReply], _ subject: HoldSubject, after previous: CutAttempt? = nil, deadline: UInt64,
        completion: @escaping @Sendable (CutAttempt) -> Void
    ) {
        let wanted: UInt64 = max(Self.minimumLimitMilliseconds, 4 * roundMilliseconds, previous?.nextLimit ?? 0)
        let rounds = CutRounds(
            self, limit: min(wanted, NodeHolds.maximumLimit(context.settings)),
            usesBarriers: previous?.needsBarriers == true, deadline: deadline, completion: completion)
        rounds.begin(groups, subject)
    }

    func recordRound(milliseconds: UInt64) { roundMilliseconds = min(milliseconds, 2 * roundMilliseconds + 1) }
}
