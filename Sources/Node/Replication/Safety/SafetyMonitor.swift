import KVProtocols

/// Checks a machine's decisions against its own record of the earlier ones, while the step's output can still be
/// withheld. The cost is constant for each step, and for each message that the step sends.
struct SafetyMonitor: Sendable {
    /// The ballot and the epochs after the previous step.
    private var fences: Header
    /// The version of this node's latest proposal, or the start of its latest leadership.
    private var lastProposed = Version.zero

    init(_ state: PartitionState) { fences = Header(state) }

    /// Whether a step has left the fences unchanged, and all its votes are for exactly those. Such a step needs no
    /// `checkStep`.
    /// - Parameter firstVote: the index of the step's first message in `Output.afterPersist`.
    @inline(__always)
    func isRoutine(_ current: Header, firstVote: Int, in output: borrowing Output) -> Bool {
        var index = firstVote
        while index < output.afterPersist.count {
            guard output.afterPersist[index].header == fences else { return false }
            index += 1
        }
        return current == fences
    }

    @inline(never)
    mutating func checkStep(
        _ current: Header, leading ballot: Ballot?, firstVote: Int, in turn: inout Turn<some ReplicaStore>
    ) {
        for vote in turn.output.afterPersist[firstVote...] {
            turn.require(fences.isAtMost(vote.header) && vote.header.isAtMost(current), else: .voteOutsideFences)
        }
        turn.require(fences.isAtMost(current), else: .stateDecreased)
        turn.require(current == Header(turn.store.state), else: .stateNotSaved)
        if let ballot {
            turn.require(ballot == current.ballot && current.epoch == fences.epoch, else: .leaderSuperseded)
        }
        if current.ballot != fences.ballot, !turn.store.isStateDurable {
            let isAnnounced = turn.output.immediate.contains {
                $0.header.ballot == current.ballot && $0.message.impliesPromise
            }
            turn.require(!isAnnounced, else: .promiseBeforeSync)
        }
        fences = current
    }

    /// Checks that the candidate `node` may become the leader.
    mutating func checkElection(
        _ candidacy: Candidacy, of node: NodeID, in electorate: Electorate, _ turn: inout Turn<some ReplicaStore>
    ) {
        let ballot: Ballot = candidacy.ballot
        turn.require(
            ballot == fences.ballot && ballot > lastProposed.ballot && ballot.node == node
                && candidacy.promises & electorate.bit(of: node) != 0
                && electorate.memberCount(candidacy.promises) >= electorate.readQuorumSize, else: .electedWithoutQuorum)
        lastProposed = Version(ballot: ballot, sequence: 0)
    }

    /// Checks that a leader's new version was never used before.
    @inline(__always)
    mutating func checkProposal(_ version: Version, in turn: inout Turn<some ReplicaStore>) {
        turn.require(
            version.ballot == lastProposed.ballot && version.sequence > lastProposed.sequence, else: .versionReused)
        lastProposed = version
    }
}

extension Header {
    fileprivate init(_ state: PartitionState) {
        self.init(epoch: state.membership.epoch, ballot: state.promised, purgeEpoch: state.purgeEpoch)
    }

    fileprivate func isAtMost(_ other: Header) -> Bool {
        epoch <= other.epoch && ballot <= other.ballot && purgeEpoch <= other.purgeEpoch
    }
}

extension Message {
    /// Whether the message reports the sender's records or promise, which must be durable before it is sent.
    var isVote: Bool {
        switch self {
        case .promised, .accepted, .applied, .copied, .copiedAll, .queryResult, .digested, .walked,
            .recentVersionsFound, .tombstoneHeld, .purge:
            true
        default: false
        }
    }

    /// Whether the message says that the sender has promised the ballot in its header, but need not wait for records.
    fileprivate var impliesPromise: Bool {
        switch self {
        case .prepare, .confirmed, .verified: true
        default: false
        }
    }
}
