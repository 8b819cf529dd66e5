/// The members that hold one partition, and the epochs since when. Published by the controller, made durable by every
/// member before it answers under it, replaced only by one with a higher epoch.
public struct Membership: Hashable, Sendable, Codable {
    /// Grows by one with each change of this partition. 0 is the membership of a node that knows none.
    public var epoch: UInt64
    /// In order of preference: the first is the preferred leader.
    public var members: [NodeID]
    /// The previous members while a move is in progress: every quorum then needs both sets.
    public var previous: [NodeID]?
    /// For each node of `members` and `previous`, in ascending order of node: the epoch at which it joined. A node
    /// whose join epoch is newer than the membership it knew wipes the partition first.
    public var joined: [Joined]
    /// The quorum sizes for `members`. `nil` below level 6: the cluster's policy applies.
    public var quorum: Quorum?
    /// The quorum sizes for `previous`. A change of sizes is a move, too, in which the old ones apply to the previous
    /// set.
    public var previousQuorum: Quorum?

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

    public var isJoint: Bool { previous != nil }

    /// Whether a move is in progress that drops members without adding any.
    package var isShrinking: Bool {
        previous.map { members.count < $0.count && members.allSatisfy($0.contains) } ?? false
    }

    /// Whether the membership carries quorum sizes, which programs of level 5 don't know.
    public var isSized: Bool { quorum != nil || previousQuorum != nil }

    /// Every node of both sets once, members first, in order.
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

    /// Whether `have` reaches the quorum `size(set size)` in every member set in force.
    public func isQuorum(_ have: some Sequence<NodeID>, size: (Int) -> Int) -> Bool {
        func reaches(_ set: [NodeID]) -> Bool {
            var count = 0
            for node in have where set.contains(node) { count += 1 }
            return count >= size(set.count)
        }
        return reaches(members) && (previous.map(reaches) ?? true)
    }

    /// Whether `have` is enough to elect a leader and to choose its writes, in every member set in force.
    /// - Parameters:
    ///   - have: the available nodes.
    ///   - policy: applies where the membership has no sizes of its own.
    public func canWork(with have: some Sequence<NodeID>, policy: ReplicationPolicy) -> Bool {
        reaches(have, policy: policy) { $0.both(of: $1) }
    }

    /// Whether `have` is a read quorum of every member set in force.
    public func isReadQuorum(_ have: some Sequence<NodeID>, policy: ReplicationPolicy) -> Bool {
        reaches(have, policy: policy) { $0.read(of: $1) }
    }

    /// Whether `have` is a write quorum of every member set in force.
    public func isWriteQuorum(_ have: some Sequence<NodeID>, policy: ReplicationPolicy) -> Bool {
        reaches(have, policy: policy) { $0.write(of: $1) }
    }

    /// Whether `have` includes a node of every write quorum, in every member set in force.
    package func meetsEveryWrite(_ have: some Sequence<NodeID>, policy: ReplicationPolicy) -> Bool {
        reaches(have, policy: policy) { $1 - $0.write(of: $1) + 1 }
    }

    private func reaches(
        _ have: some Sequence<NodeID>, policy: ReplicationPolicy, _ size: (Quorum, Int) -> Int
    ) -> Bool {
        let have = Set(have)
        func reaches(_ set: [NodeID], _ quorum: Quorum?) -> Bool {
            set.count(where: have.contains) >= size(quorum ?? policy.quorum, set.count)
        }
        return reaches(members, quorum) && (previous.map { reaches($0, previousQuorum) } ?? true)
    }
}

extension Membership {
    /// The membership that starts a move to `target`, or redirects a move in progress; `nil` when there is nothing to
    /// change. During a move only the new set may change; the previous set stays.
    ///
    /// Returning to the members before a move also restores their quorum sizes: they alone were in force throughout. A
    /// recovery can't be reversed: a chosen record may exist in only one copy until the move has ended.
    /// - Parameters:
    ///   - target: the nodes that are to hold the partition.
    ///   - wanted: the target's quorum sizes; `nil`: those of the new set.
    public func moving(to target: [NodeID], quorum wanted: Quorum? = nil) -> Membership? {
        let next = epoch + 1
        func joinedEpochs(_ nodes: [NodeID]) -> [Joined] {
            nodes.map { Joined(node: $0, epoch: joinEpoch(of: $0) ?? next) }
        }
        let base = previous ?? members
        let baseQuorum = isJoint ? previousQuorum : quorum
        if Set(target) == Set(base), wanted == nil || wanted == baseQuorum, baseQuorum != .recovery {
            guard isJoint || target != members else { return nil }
            return Membership(
                epoch: next, members: target, previous: nil, joined: joinedEpochs(target), quorum: baseQuorum)
        }
        let newQuorum = wanted ?? quorum
        guard target != members || newQuorum != quorum else { return nil }
        let everyone = target + base.filter { !target.contains($0) }
        return Membership(
            epoch: next, members: target, previous: base, joined: joinedEpochs(everyone), quorum: newQuorum,
            previousQuorum: baseQuorum)
    }

    /// The members that the current move adds.
    package var newcomers: [NodeID] { previous.map { old in members.filter { !old.contains($0) } } ?? [] }

    /// The membership that follows when these newcomers run out of space; `nil` if the move cannot do without them.
    ///
    /// An ordinary move is reverted. A recovery cannot be, so it continues with the other members.
    package func withoutNewcomers(_ full: Set<NodeID>) -> Membership? {
        guard let previous, let previousQuorum, newcomers.contains(where: full.contains) else { return nil }
        guard previousQuorum == .recovery else { return moving(to: previous) }
        let rest: [NodeID] = members.filter { previous.contains($0) || !full.contains($0) }
        return rest.contains(where: previous.contains) ? moving(to: rest) : nil
    }

    /// The same members with explicit quorum sizes, for a cluster that reaches level 6.
    public func sized(by policy: ReplicationPolicy) -> Membership {
        guard quorum == nil else { return self }
        var sized = self
        sized.epoch += 1
        sized.quorum = policy.quorum
        if isJoint { sized.previousQuorum = policy.quorum }
        return sized
    }

    /// The membership that ends a move whose leader reported the new members synced.
    public func finishingMove() -> Membership {
        Membership(
            epoch: epoch + 1, members: members, previous: nil, joined: joined.filter { members.contains($0.node) },
            quorum: quorum)
    }
}
