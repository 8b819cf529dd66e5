public import KVProtocols

/// Decides the next memberships: completes moves, re-replicates after failures, drains nodes, and rebalances. A move
/// changes a partition's members through a joint membership, which lists both the previous and the new member set. The
/// planner is deterministic, and takes at most one step per partition in each call.
///
/// The planner never changes the previous member set of a move, and takes no step after which a member set would lack a
/// live quorum.
public struct MovePlanner: Sendable {
    /// A node as the planner sees it. A member that is missing from `Input.nodes` no longer exists.
    public struct Node: Hashable, Sendable {
        public var id: NodeID
        public var zone: String
        public var condition: FailureDetector.Condition
        /// Whether the node has been up long enough to receive replicas from rebalancing.
        public var isStable: Bool
        public var isDraining: Bool
        /// See `PlacementNode.weight`.
        public var weight: Int
        /// See `PlacementNode.requiresDistinctZone`.
        package var requiresDistinctZone: Bool = false

        public init(
            id: NodeID, zone: String = "", condition: FailureDetector.Condition = .up, isStable: Bool = true,
            isDraining: Bool = false, weight: Int = PlacementNode.defaultWeight
        ) {
            self.id = id
            self.zone = zone
            self.condition = condition
            self.isStable = isStable
            self.isDraining = isDraining
            self.weight = weight
        }
    }

    /// The latest report from a partition's leader. If several live nodes claim to lead, it is the report with the
    /// highest ballot.
    public struct LeaderStatus: Hashable, Sendable {
        public var epoch: UInt64
        public var isSynced: Bool
        /// The partition's leader, which copies the data during a move. If `nil`, the move does not count against
        /// `maximumMovesPerNode` for any sending node.
        public var node: NodeID?
        /// Members that are not known to have every record.
        public var lagging: [NodeID]

        public init(epoch: UInt64, isSynced: Bool, node: NodeID? = nil, lagging: [NodeID] = []) {
            self.epoch = epoch
            self.isSynced = isSynced
            self.node = node
            self.lagging = lagging
        }
    }

    public struct Input: Hashable, Sendable {
        public var partitions: [Membership]
        /// The nodes, in the order in which `Assignment.initial` places partitions on them.
        public var nodes: [Node]
        /// The desired number of members per partition, and the quorum sizes for memberships that specify none.
        public var policy: ReplicationPolicy
        /// The quorum sizes that memberships should specify; with `nil`, they keep theirs.
        public var quorum: Quorum?
        /// Nodes that are about to be stopped, and whose leadership must be transferred to other nodes.
        public var yieldingNodes: Set<NodeID> = []
        /// The nodes whose replica is corrupt, by partition.
        public var quarantinedNodes: [Int: Set<NodeID>] = [:]
        /// The leader's report for each partition; `nil` where no live node reports that it is the leader.
        public var leaders: [LeaderStatus?]
        /// Whether an alarm prevents new moves. Moves in progress can still complete.
        public var isHalted: Bool
        package var space: SpaceBudget = .unlimited
        /// By partition, the nodes that a move is adding as members and that have run out of disk space.
        package var outOfSpaceNodes: [Int: Set<NodeID>] = [:]

        public init(
            partitions: [Membership], nodes: [Node], policy: ReplicationPolicy, leaders: [LeaderStatus?],
            isHalted: Bool = false, quorum: Quorum? = nil, yieldingNodes: Set<NodeID> = []
        ) {
            self.partitions = partitions
            self.nodes = nodes
            self.policy = policy
            self.leaders = leaders
            self.isHalted = isHalted
            self.quorum = quorum
            self.yieldingNodes = yieldingNodes
        }
    }

    public enum Reason: Hashable, Sendable {
        /// A member has failed, or the partition has too few members.
        case repair
        case drain
        /// Rebalancing. This includes moves that apply a changed replication policy, and moves that transfer leadership
        /// away from a node that is about to be stopped.
        case rebalance
    }

    public struct Step: Hashable, Sendable {
        public enum Kind: Hashable, Sendable {
            case start(Reason)
            /// The move completes. The leader has reported that a write quorum of the members has every record, and
            /// that every new member that is up also has every record.
            case finish
            /// The move gets different members. Either another node replaces a new member that has failed, or a new
            /// member that lacks disk space is dropped from a move that was started by a recovery.
            case retarget
            /// The move is reverted, because all previous members are up again, or a new member has run out of space.
            case revert
            /// A move starts that removes a corrupt replica from the partition. The step that finishes this move adds
            /// the same node again, with an empty replica.
            case evict
        }

        public var partition: Int
        public var membership: Membership
        public var kind: Kind
    }

    /// The maximum number of concurrent moves.
    public let maximumMoves: Int
    /// The maximum number of concurrent moves in which one node receives a replica. The same limit applies to sending.
    public let maximumMovesPerNode: Int
    /// The number of partitions that should move but have not started, as of the last call of `plan`. They wait because
    /// of the concurrency limits, too few live members, or an alarm (`Input.isHalted`). Moves that only even out the
    /// nodes' shares are not counted during an alarm, or while the cluster is not stable, for example because a member
    /// is down.
    public var waitingCount: Int { waitingRepairs + waitingRebalances }
    /// The repairs and drains that wait for disk space, as of the last call of `plan`. `waitingCount` does not include
    /// them.
    package private(set) var shortage = SpaceShortage()
    private var waitingRepairs = 0
    private var waitingRebalances = 0
    /// Partitions whose move replaces a failed member, and becomes unnecessary if that member returns.
    private var repairingPartitions: Set<Int> = []

    /// - Parameter repairingPartitions: the partitions whose move in progress replaces failed members, according to the
    ///   state that was stored before the controller restarted. Any other move in progress is completed like a planned
    ///   move.
    public init(maximumMoves: Int = 8, maximumMovesPerNode: Int = 4, repairingPartitions: Set<Int> = []) {
        self.maximumMoves = max(1, maximumMoves)
        self.maximumMovesPerNode = max(1, maximumMovesPerNode)
        self.repairingPartitions = repairingPartitions
    }

    /// Returns the next steps: first the steps for moves in progress, then evictions, leadership transfers, repairs,
    /// drains and rebalancing. Each group is in order of partition, except that `repairAndDrain` starts with the
    /// partitions that have the fewest live members.
    public mutating func plan(_ input: Input) -> [Step] {
        var pass = PlannerPass(input, maximumMoves: maximumMoves, maximumMovesPerNode: maximumMovesPerNode)
        repairingPartitions = repairingPartitions.filter { $0 < input.partitions.count && input.partitions[$0].isJoint }
        for partition in input.partitions.indices where input.partitions[partition].isJoint {
            pass.advanceMove(partition, isRepair: repairingPartitions.contains(partition))
        }
        pass.evictQuarantined()
        pass.transferLeaderships()
        waitingRepairs = pass.repairAndDrain()
        shortage = pass.shortage
        if let count = input.isHalted ? 0 : pass.rebalance() { waitingRebalances = count }
        for step in pass.steps where step.kind == .start(.repair) {
            // Track only the moves that drop a member. A set that only grows has no failed member that could return.
            let members = step.membership.members
            if step.membership.previous?.allSatisfy(members.contains) == false {
                repairingPartitions.insert(step.partition)
            }
        }
        return pass.steps
    }
}
