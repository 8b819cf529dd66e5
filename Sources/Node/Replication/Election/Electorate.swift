import KVProtocols

/// The nodes of one membership, and its quorum rules. Sets of nodes are bit sets in which bit i is `nodes[i]`.
struct Electorate: Hashable, Sendable {
    typealias Set = UInt32

    let nodes: [NodeID]
    private let members: Set
    private let previousMembers: Set
    /// The quorum sizes of the current members. The previous members have separate sizes, because changing the sizes is
    /// a membership change too.
    private let quorum: Quorum
    private let previousQuorum: Quorum

    /// Creates the electorate of a membership. A membership has at most 9 + 9 nodes, so a set fits in one word.
    /// - Parameter policy: the quorum sizes for a membership without sizes of its own.
    init(_ membership: Membership, policy: ReplicationPolicy) {
        nodes = Array(membership.everyone.prefix(32))
        quorum = membership.quorum ?? policy.quorum
        previousQuorum = membership.previousQuorum ?? policy.quorum
        func bits(_ set: [NodeID], _ nodes: [NodeID]) -> Set {
            var result: Set = 0
            for (index, node) in nodes.enumerated() where set.contains(node) { result |= Self.bit(at: index) }
            return result
        }
        members = bits(membership.members, nodes)
        previousMembers = bits(membership.previous ?? [], nodes)
    }

    var allNodes: Set { members | previousMembers }

    func index(of node: NodeID) -> Int? { nodes.firstIndex(of: node) }

    static func bit(at index: Int) -> Set { 1 << Set(index) }

    /// The bit of a node; an empty set for a node outside the membership.
    func bit(of node: NodeID) -> Set { index(of: node).map { Self.bit(at: $0) } ?? 0 }

    func isWriteQuorum(_ set: Set) -> Bool {
        containsEnough(set, members, quorum.write)
            && (previousMembers == 0 || containsEnough(set, previousMembers, previousQuorum.write))
    }

    func isReadQuorum(_ set: Set) -> Bool {
        containsEnough(set, members, quorum.read)
            && (previousMembers == 0 || containsEnough(set, previousMembers, previousQuorum.read))
    }

    /// Whether the set intersects every write quorum. That is enough to find every chosen record, regardless of the
    /// size of the read quorum.
    func intersectsEveryWriteQuorum(_ set: Set) -> Bool {
        containsEnough(set, members) { [quorum] in $0 - quorum.write(of: $0) + 1 }
            && (previousMembers == 0
                || containsEnough(set, previousMembers) { [previousQuorum] in $0 - previousQuorum.write(of: $0) + 1 })
    }

    /// Whether the set has more than half of each member set. This check only avoids needless elections; safety does
    /// not depend on it.
    func isMajority(_ set: Set) -> Bool {
        containsEnough(set, members) { $0 / 2 + 1 }
            && (previousMembers == 0 || containsEnough(set, previousMembers) { $0 / 2 + 1 })
    }

    /// Whether the set contains a write quorum of the previous members of a move. A record that these nodes store is
    /// chosen in the previous member set.
    func isWriteQuorumOfPrevious(_ set: Set) -> Bool {
        previousMembers != 0 && containsEnough(set, previousMembers, previousQuorum.write)
    }

    var writeQuorumSize: Int { quorum.write(of: members.nonzeroBitCount) }
    var readQuorumSize: Int { quorum.read(of: members.nonzeroBitCount) }

    /// How many of the current members are in the set.
    func memberCount(_ set: Set) -> Int { (set & members).nonzeroBitCount }

    /// Whether `nodes` contains enough of the nodes in `memberSet`. `requiredCount` returns how many are enough, given
    /// the size of `memberSet`.
    private func containsEnough(_ nodes: Set, _ memberSet: Set, _ requiredCount: (Int) -> Int) -> Bool {
        (nodes & memberSet).nonzeroBitCount >= requiredCount(memberSet.nonzeroBitCount)
    }
}
