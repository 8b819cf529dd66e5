/// The nodes that replicate one partition, and the epochs at which they joined.
///
/// The controller publishes memberships. Each member makes a membership durable before responding to any message of
/// that epoch, and replaces it only with a membership that has a higher epoch.
public struct Membership: Hashable, Sendable, Codable {
    /// The membership's number, which increases with each change to this partition's membership: by one, except in a
    /// disaster recovery. It is 0 in `Membership.none`, which a node has until it learns a membership.
    public var epoch: UInt64
    /// The members in order of preference. The first is the preferred leader.
    public var members: [NodeID]
    /// The previous members during a move, which is a change from one member set to another. Every quorum must then be
    /// reached in both sets (joint consensus).
    public var previous: [NodeID]?
    /// The epoch at which each node of `members` and `previous` joined, sorted by node ID. If a node's join epoch is
    /// newer than the last membership that the node knew, the node first wipes its replica of the partition.
    public var joined: [Joined]
    /// The quorum sizes for `members`. `nil` below cluster level 6, where the cluster's policy applies.
    public var quorum: Quorum?
    /// The quorum sizes for `previous`. Changing the sizes is also a move, during which the old sizes apply to the
    /// previous set.
    public var previousQuorum: Quorum?

    /// The epoch at which one node joined the partition.
    public struct Joined: Hashable, Sendable, Codable {
        public var node: NodeID
        public var epoch: UInt64

        public init(node: NodeID, epoch: UInt64) {
            self.node = node
            self.epoch = epoch
        }
    }

    public static let none = Membership(epoch: 0, members: [], previous: nil, joined: [])

    public init(
        epoch: UInt64, members: [NodeID], previous: [NodeID]?, joined: [Joined], quorum: Quorum? = nil,
        previousQuorum: Quorum? = nil
    ) {
        self.epoch = epoch
        self.members = members
        self.previous = previous
        self.joined = joined.sorted { $0.node < $1.node }
        self.quorum = quorum
        self.previousQuorum = previousQuorum
    }

    /// The first membership of a partition.
    public init(initial members: [NodeID], quorum: Quorum? = nil) {
        self.init(
            epoch: 1, members: members, previous: nil, joined: members.map { Joined(node: $0, epoch: 1) },
            quorum: quorum)
    }

    private enum CodingKeys: String, CodingKey {
        case epoch, members, previous, joined, quorum
        case previousQuorum = "previous_quorum"
    }

    /// Whether a move is in progress, so that every quorum needs both member sets.
    public var isJoint: Bool { previous != nil }

    /// Whether a move is in progress that drops members without adding any.
    package var isShrinking: Bool {
        previous.map { members.count < $0.count && members.allSatisfy($0.contains) } ?? false
    }

    /// Whether the membership has its own quorum sizes, which binaries of cluster level 5 do not support.
    public var isSized: Bool { quorum != nil || previousQuorum != nil }

    /// All nodes of both sets without duplicates: `members` in order, followed by the remaining previous members.
    public var everyone: [NodeID] {
        guard let previous else { return members }
        return members + previous.filter { !members.contains($0) }
    }

    public func contains(_ node: NodeID) -> Bool {
        members.contains(node) || previous?.contains(node) == true
    }

    public func joinEpoch(of node: NodeID) -> UInt64? {
        joined.first { $0.node == node }?.epoch
    }

    /// Whether `available` is a quorum of every active member set: `members` and, during a move, `previous`. `size`
    /// maps the number of nodes in a set to its quorum size.
    public func isQuorum(_ available: some Sequence<NodeID>, size: (Int) -> Int) -> Bool {
        func hasEnoughMembers(_ set: [NodeID]) -> Bool {
            var count = 0
            for node in available where set.contains(node) { count += 1 }
            return count >= size(set.count)
        }
        return hasEnoughMembers(members) && (previous.map(hasEnoughMembers) ?? true)
    }

    /// Whether the nodes in `available` are enough to elect a leader and to commit its writes, in every active member
    /// set. `policy` applies if the membership has no quorum sizes of its own.
    public func canWork(with available: some Sequence<NodeID>, policy: ReplicationPolicy) -> Bool {
        hasEnoughMembers(available, policy: policy) { $0.both(of: $1) }
    }

    /// Whether `available` is a read quorum of every active member set.
    public func isReadQuorum(_ available: some Sequence<NodeID>, policy: ReplicationPolicy) -> Bool {
        hasEnoughMembers(available, policy: policy) { $0.read(of: $1) }
    }

    /// Like `isReadQuorum`, without allocating.
    package func hasReadQuorum(policy: ReplicationPolicy, where isAvailable: (NodeID) -> Bool) -> Bool {
        hasEnoughMembers(where: isAvailable, policy: policy) { $0.read(of: $1) }
    }

    /// Whether `available` is a write quorum of every active member set.
    public func isWriteQuorum(_ available: some Sequence<NodeID>, policy: ReplicationPolicy) -> Bool {
        hasEnoughMembers(available, policy: policy) { $0.write(of: $1) }
    }

    /// Whether `available` intersects every write quorum of every active member set.
    package func intersectsEveryWriteQuorum(_ available: some Sequence<NodeID>, policy: ReplicationPolicy) -> Bool {
        hasEnoughMembers(available, policy: policy) { $1 - $0.write(of: $1) + 1 }
    }

    private func hasEnoughMembers(
        _ available: some Sequence<NodeID>, policy: ReplicationPolicy, _ size: (Quorum, Int) -> Int
    ) -> Bool {
        hasEnoughMembers(where: Set(available).contains, policy: policy, size)
    }

    private func hasEnoughMembers(
        where isAvailable: (NodeID) -> Bool, policy: ReplicationPolicy, _ size: (Quorum, Int) -> Int
    ) -> Bool {
        func hasEnoughMembers(_ set: [NodeID], _ quorum: Quorum?) -> Bool {
            set.count(where: isAvailable) >= size(quorum ?? policy.quorum, set.count)
        }
        return hasEnoughMembers(members, quorum) && (previous.map { hasEnoughMembers($0, previousQuorum) } ?? true)
    }
}

extension Membership {
    /// Returns the membership that starts a move to `target` or redirects a move in progress, or `nil` if nothing
    /// changes. During a move, only the new set may change; the previous set is fixed.
    ///
    /// If `target` is the previous set, and `targetQuorum` is `nil` or equals the previous quorum sizes, the move is
    /// reverted: it ends immediately, and those sizes apply again. Only the previous set, with those sizes, has been
    /// active throughout the move. A move that a disaster recovery started (`Quorum.recovery`) cannot be reverted,
    /// because a chosen record may exist on only one replica until the move completes.
    /// - Parameters:
    ///   - target: the nodes that should replicate the partition.
    ///   - targetQuorum: the quorum sizes for `target`; `nil` keeps the quorum sizes of `members`.
    public func moving(to target: [NodeID], quorum targetQuorum: Quorum? = nil) -> Membership? {
        let next = epoch + 1
        func joinedEpochs(_ nodes: [NodeID]) -> [Joined] {
            nodes.map { Joined(node: $0, epoch: joinEpoch(of: $0) ?? next) }
        }
        let base = previous ?? members
        let baseQuorum = isJoint ? previousQuorum : quorum
        if Set(target) == Set(base), targetQuorum == nil || targetQuorum == baseQuorum, baseQuorum != .recovery {
            guard isJoint || target != members else { return nil }
            return Membership(
                epoch: next, members: target, previous: nil, joined: joinedEpochs(target), quorum: baseQuorum)
        }
        let newQuorum = targetQuorum ?? quorum
        guard target != members || newQuorum != quorum else { return nil }
        let allMembers = target + base.filter { !target.contains($0) }
        return Membership(
            epoch: next, members: target, previous: base, joined: joinedEpochs(allMembers), quorum: newQuorum,
            previousQuorum: baseQuorum)
    }

    /// The members that the current move adds.
    package var addedMembers: [NodeID] { previous.map { old in members.filter { !old.contains($0) } } ?? [] }

    /// Returns the next membership if a member that the current move adds has run out of disk space, which means that
    /// it is in `fullNodes`. Returns `nil` if no added member is full, or if the move can be neither reverted nor
    /// continued without the full members.
    ///
    /// An ordinary move is reverted. A move that a disaster recovery started cannot be reverted, so it continues with
    /// the remaining members.
    package func withoutFullAddedMembers(_ fullNodes: Set<NodeID>) -> Membership? {
        guard let previous, let previousQuorum, addedMembers.contains(where: fullNodes.contains) else { return nil }
        guard previousQuorum == .recovery else { return moving(to: previous) }
        let remainingMembers: [NodeID] = members.filter { previous.contains($0) || !fullNodes.contains($0) }
        return remainingMembers.contains(where: previous.contains) ? moving(to: remainingMembers) : nil
    }

    /// Returns a membership with the same members and the explicit quorum sizes of `policy`, for a cluster that reaches
    /// level 6.
    public func sized(by policy: ReplicationPolicy) -> Membership {
        guard quorum == nil else { return self }
        var sized = self
        sized.epoch += 1
        sized.quorum = policy.quorum
        if isJoint { sized.previousQuorum = policy.quorum }
        return sized
    }

    /// The membership that completes a move, once its leader has reported that the new members are synced.
    public func finishingMove() -> Membership {
        Membership(
            epoch: epoch + 1, members: members, previous: nil, joined: joined.filter { members.contains($0.node) },
            quorum: quorum)
    }
}
