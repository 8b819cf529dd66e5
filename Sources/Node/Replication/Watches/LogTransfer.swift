public import KVProtocols

/// The newest changes in the change log of a leader that stepped down with all its proposals committed.
public struct ChangeHistory: Hashable, Sendable {
    /// The version at which the history starts. `changes` has every committed change after it, in order.
    public var floor: Version
    public var changes: [ChosenChange]
    /// The last version written by each of the leaders that contributed to this log, oldest first.
    public var lastVersions: [Version]

    public init(floor: Version, changes: [ChosenChange], lastVersions: [Version]) {
        self.floor = floor
        self.changes = changes
        self.lastVersions = lastVersions
    }
}

/// Passes the change log from one leader to the next, so that watches continue without a reset.
///
/// The log has a gap if a third leader committed anything between the old leader and the new one. With its promise,
/// each replica therefore reports the last leader that it followed. The new leader uses the log only if every write
/// quorum contains a replica that followed no leader later than the log's author.
struct LogTransfer: Sendable {
    /// How long a new leader keeps watches waiting for the log, in milliseconds.
    static let timeout: UInt64 = 3_000

    /// The ballot of the latest leader that this replica followed. The replica has stored nothing for a later leader.
    /// Unlike the promise, this ballot is not raised by a failed election.
    private var followedBallot: Ballot
    /// The log that this node saved when it stepped down as the leader, and the epoch at that time.
    private var savedLog: (history: ChangeHistory, epoch: UInt64)?
    private var election: Election?

    /// What the replicas reported during this node's latest election.
    private struct Election {
        let ballot: Ballot
        let predecessor: NodeID
        var followedBallots: [NodeID: Ballot] = [:]
        var history: ChangeHistory?
        var isHistoryTaken = false

        /// Whether every write quorum contains a replica that followed no leader later than `last`.
        func provesNoLeaderAfter(_ last: Ballot, _ electorate: Electorate) -> Bool {
            var witnesses: Electorate.Set = 0
            for (node, leader) in followedBallots where leader <= last { witnesses |= electorate.bit(of: node) }
            return electorate.intersectsEveryWriteQuorum(witnesses)
        }
    }

    /// - Parameter promised: an upper bound for the ballots that this replica followed before it restarted.
    init(promised: Ballot) { followedBallot = promised }

    /// Records that this replica follows `leader`, which may be this node. Must be called before anything is stored for
    /// that leader.
    mutating func follow(_ leader: Ballot) {
        guard leader > followedBallot else { return }
        (followedBallot, savedLog) = (leader, nil)
        if election?.ballot != leader { election = nil }
    }

    mutating func saveLog(_ history: ChangeHistory, epoch: UInt64) { savedLog = (history, epoch) }

    /// Returns the message that accompanies a promise: the last leader that this replica followed, and any log that it
    /// saved as that leader.
    func predecessorMessage(under membership: Membership) -> Message {
        .predecessor(followedBallot, history(under: membership))
    }

    mutating func beginElection(_ ballot: Ballot, under membership: Membership) {
        election = Election(ballot: ballot, predecessor: followedBallot.node)
        receive(followedBallot, history(under: membership), from: ballot.node, for: ballot)
    }

    /// Records what `node` reported with its promise for `ballot`: the last leader that it followed, and any saved log.
    mutating func receive(_ leader: Ballot, _ history: ChangeHistory?, from node: NodeID, for ballot: Ballot) {
        guard var current = election, current.ballot == ballot else { return }
        // Keep the lowest ballot. When a replica repeats its promise, it may already follow the new leader, and then
        // reports that leader's ballot.
        current.followedBallots[node] = min(leader, current.followedBallots[node] ?? leader)
        if !current.isHistoryTaken, let end = history?.lastVersions.last, end.ballot < ballot,
            end > current.history?.lastVersions.last ?? .zero
        {
            current.history = history
        }
        election = current
    }

    /// Whether a usable log may still arrive from the reachable replicas.
    func isLogPending(_ electorate: Electorate, disconnected: [NodeID]) -> Bool {
        guard let election, !election.isHistoryTaken else { return false }
        return electorate.nodes.contains { node in
            election.followedBallots[node] == nil && !disconnected.contains(node)
                && (election.history != nil || node == election.predecessor)
        }
    }

    /// Returns the previous leader's log once the election proves that the log ends where the new leadership begins.
    /// Returns `nil` before that, and after the log has been taken.
    mutating func takeHistory(_ electorate: Electorate) -> ChangeHistory? {
        guard let current = election, !current.isHistoryTaken, let end = current.history?.lastVersions.last,
            current.provesNoLeaderAfter(end.ballot, electorate)
        else { return nil }
        election?.history = nil
        election?.isHistoryTaken = true
        return current.history
    }

    /// Whether this node's election proves that nothing was committed since `end`. The result is `nil` while
    /// outstanding responses could still prove it.
    func directlyFollows(
        _ end: EndedLeadership, in membership: Membership, _ electorate: Electorate, disconnected: [NodeID]
    )
        -> Bool?
    {
        guard let election, end.ballot < election.ballot, Self.quorumsIntersect(membership, epoch: end.epoch) else {
            return false
        }
        if election.provesNoLeaderAfter(end.ballot, electorate) { return true }
        return electorate.nodes.contains { election.followedBallots[$0] == nil && !disconnected.contains($0) }
            ? nil : false
    }

    private func history(under membership: Membership) -> ChangeHistory? {
        guard let savedLog, Self.quorumsIntersect(membership, epoch: savedLog.epoch) else { return nil }
        return savedLog.history
    }

    /// Whether the quorums of `membership` intersect those of the membership numbered `epoch`. They do only if the two
    /// memberships are the same or consecutive, and never if `membership` comes from a recovery.
    private static func quorumsIntersect(_ membership: Membership, epoch: UInt64) -> Bool {
        membership.epoch &- epoch <= 1 && membership.previousQuorum != .recovery
    }
}
