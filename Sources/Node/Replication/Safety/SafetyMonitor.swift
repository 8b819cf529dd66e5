import KVProtocols

/// Compares a machine's state after each step with its own record of the state before, while the step's output can
/// still be withheld. The cost is constant for each step, and for each message that the step sends.
struct SafetyMonitor: Sendable {
    /// The counters of a leadership that never decrease.
    private struct Progress: Sendable {
        let ballot: Ballot
        let epoch: UInt64
        var nextSequence: UInt64 = 0
        var firstUnchosen: UInt64 = 0
        var confirmedRound: UInt64 = 0
    }

    /// The ballot and the epochs after the previous step.
    private var fences: Header
    /// The current or the most recent leadership.
    private var progress = Progress(ballot: .zero, epoch: 0)
    private var wasLeading = false

    init(fences: Header) { self.fences = fences }

    /// Checks the rules of every member.
    /// - Parameter firstVote: the index of the step's first message in `Output.afterPersist`.
    mutating func checkMember(_ current: Header, firstVote: Int, in turn: inout Turn<some ReplicaStore>) {
        for index in firstVote..<turn.output.afterPersist.count {
            let vote: Header = turn.output.afterPersist[index].header
            turn.require(fences.isAtMost(vote) && vote.isAtMost(current), else: .voteOutsideFences)
        }
        if current != fences { checkChange(to: current, in: &turn) }
    }

    @inline(never)
    private mutating func checkChange(to current: Header, in turn: inout Turn<some ReplicaStore>) {
        let saved: PartitionState = turn.store.state
        turn.require(fences.isAtMost(current), else: .stateDecreased)
        turn.require(
            current == Header(epoch: saved.membership.epoch, ballot: saved.promised, purgeEpoch: saved.purgeEpoch),
            else: .stateNotSaved)
        if current.ballot != fences.ballot, !turn.store.isStateDurable {
            let isAnnounced = turn.output.immediate.contains {
                $0.header.ballot == current.ballot && $0.message.impliesPromise
            }
            turn.require(!isAnnounced, else: .promiseBeforeSync)
        }
        fences = current
    }

    /// Checks the rules of a leader. Call it after `checkMember`.
    mutating func checkLeader(
        _ leadership: borrowing Leadership, of replica: borrowing ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        if !wasLeading || leadership.ballot != progress.ballot { checkElection(leadership, of: replica, in: &turn) }
        turn.require(progress.ballot == fences.ballot && progress.epoch == fences.epoch, else: .leaderSuperseded)
        let (next, firstUnchosen) = (leadership.proposals.nextSequence, leadership.proposals.firstUnchosen)
        turn.require(
            next >= progress.nextSequence && firstUnchosen >= progress.firstUnchosen && firstUnchosen <= next
                && (firstUnchosen == next) == (leadership.proposals.unchosenCount == 0), else: .proposalsInconsistent)
        progress.nextSequence = next
        progress.firstUnchosen = firstUnchosen
        guard leadership.confirmation.confirmedRound != progress.confirmedRound else { return }
        progress.confirmedRound = leadership.confirmation.confirmedRound
        turn.require(leadership.confirmation.hasQuorum(in: replica.electorate), else: .confirmedWithoutQuorum)
    }

    mutating func recordNotLeading() { wasLeading = false }

    @inline(never)
    private mutating func checkElection(
        _ leadership: borrowing Leadership, of replica: borrowing ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        var promises: Electorate.Set = 0
        for (index, peer) in leadership.peers.enumerated() where peer.hasPromised {
            promises |= Electorate.bit(at: index)
        }
        turn.require(
            leadership.ballot > progress.ballot && leadership.ballot.node == replica.localNode
                && promises & replica.ownBit != 0
                && replica.electorate.memberCount(promises) >= replica.electorate.readQuorumSize,
            else: .electedWithoutQuorum)
        progress = Progress(ballot: leadership.ballot, epoch: fences.epoch)
        wasLeading = true
    }
}

extension Header {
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
