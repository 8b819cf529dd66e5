import KVProtocols

/// The leader of a partition, from the promises of a quorum until it steps down. Its state is in memory only: the next
/// leader finds out all of it again.
///
/// Its rules are in the files `Leadership+…`. `received` maps each answer to its rule; `tick` does what depends on
/// time.
struct Leadership: Sendable {
    let ballot: Ballot
    let since: UInt64
    /// This node's bit.
    let mine: Electorate.Set
    /// Set when this leader is to end as soon as nothing is in flight.
    var closing: Closing?
    /// The confirmation round that shows which members could take over from this node, and when it was requested.
    var succession: (round: UInt64, at: UInt64)?

    // The proposals.
    /// Proposals in order of their sequence numbers: `flights[i]` has number `firstSequence + i`.
    var flights: [Flight] = []
    /// The number of entries at the front of `flights` that are done.
    var head = 0
    var firstSequence: UInt64 = 1
    var unchosen = 0
    /// All proposals before this one are chosen.
    var firstUnchosen: UInt64 = 1
    /// The newest proposal of each key that has one that is not chosen.
    var newestInFlight: [Key: UInt64] = [:]

    // Waiting operations.
    var parked: [Key: [Waiting]] = [:]
    var confirming: [Waiting] = []
    var confirmingHead = 0
    var barriers: [Waiting] = []
    var pendingReads = PendingReads()
    var reservation = KeyReservation()
    var waitingCount = 0

    // Confirmation that the members still follow.
    /// The last confirmation round that was sent; below, the last round that each member answered.
    var round: UInt64 = 0
    var answeredRounds: [UInt64]
    var wantsConfirm = false
    var confirmedRound: UInt64 = 0
    var confirmedAt: UInt64
    var beaconAt: UInt64

    // What is known.
    /// The digest of what this node held when it promised itself, before any write of this ballot.
    let digestBefore: PartitionDigest
    /// Every key is known to be chosen in every member set in force.
    var isComplete = false
    /// The keys that are known so far, until all are.
    var knownKeys: Set<Key> = []
    /// The keys whose record here is damaged: unknown although the partition is complete.
    var damagedKeys: Set<Key> = []
    var queries: [Key: KeyQuery] = [:]
    var copies: [Key: KeyCopy] = [:]
    var sync: Sync?

    // What the other members lack.
    var peers: [PeerProgress]
    var repair: Repair?
    var comparedAt: UInt64
    var ownDisk = OwnDisk()

    var transactions = Transactions()

    // Tombstones to be forgotten.
    var tombstones = TombstoneQueue()
    /// No tombstone with a higher version has been purged.
    var purgedUpTo: Version
    var tombstonesAskedAt: UInt64
    /// The search for tombstones of earlier leaders, until it is over.
    var search: TombstoneSearch? = TombstoneSearch()
    /// There was no room for a tombstone in `tombstones`: another search will find it.
    var hasMissedTombstones = false

    /// The log of changes, while somebody watches the partition.
    var log: ChangeLog?

    /// Makes a leader from the promises of a read quorum, each with the digest of what that member held.
    init(_ candidacy: Candidacy, of replica: Replica, in turn: Turn<some ReplicaStore>) {
        let members = replica.electorate.nodes.count
        ballot = candidacy.ballot
        mine = replica.mine
        purgedUpTo = Version(ballot: candidacy.ballot, sequence: 0)
        digestBefore =
            replica.electorate.index(of: replica.me).flatMap { candidacy.digests[$0] } ?? turn.store.digest
        since = turn.now
        answeredRounds = [UInt64](repeating: 0, count: members)
        peers = [PeerProgress](repeating: PeerProgress(), count: members)
        confirmedAt = turn.now
        beaconAt = turn.now
        tombstonesAskedAt = turn.now
        comparedAt = turn.now
        for (index, digest) in candidacy.digests {
            peers[index].promised(digest, differing: digestBefore.differing(from: digest))
        }
    }

    /// An event that ends this leadership as soon as nothing is in flight.
    struct Closing: Sendable {
        enum Reason: Sendable {
            case membership(Membership)
            case ballot
            case handOver(NodeID)
        }

        var reason: Reason
        let deadline: UInt64
    }

    /// Whether this leader is to end and all its proposals are chosen: from then on it sends nothing more.
    var isDrained: Bool { closing != nil && unchosen == 0 }

    // MARK: - What happens to a leader

    /// A member that obeys this leader answers.
    mutating func received(
        _ answer: Message, by index: Int, of replica: inout Replica, in turn: inout Turn<some ReplicaStore>
    ) {
        switch answer {
        case .accepted(let sequence):
            accepted(sequence, by: index, of: &replica, in: &turn)
        case .confirmed(let round):
            confirmed(round, by: index, of: &replica, in: &turn)
        case .verified(let round):
            replica.claims.confirm(round)
            confirmed(round, by: index, of: &replica, in: &turn)
        case .known(let round, let key, let record):
            told(round, key, record, by: index, of: &replica, in: &turn)
        case .copied(let key, let version):
            copied(key, version, by: index, of: &replica, in: &turn)
            // A confirmed copy of this leader's own write also confirms the proposal, which is still in flight to that
            // member.
            if version.ballot == ballot { accepted(version.sequence, by: index, of: &replica, in: &turn) }
        case .copiedAll(let round):
            peers[index].resendWindow.answered()
            guard let copied = repaired(round, by: index, now: turn.now) else { return }
            for entry in copied where entry.version.ballot == ballot {
                accepted(entry.version.sequence, by: index, of: &replica, in: &turn)
            }
            if !isDrained { continueRepair(of: &replica, in: &turn) }
        case .walked(let round, let page):
            if sync?.round == round {
                walked(page, by: index, of: &replica, in: &turn)
            } else {
                walkedForRepair(round, page, by: index, of: &replica, in: &turn)
            }
        case .recentVersionsFound(let round, let answer):
            if sync?.round == round {
                recentVersionsFound(answer, by: index, of: &replica, in: &turn)
            } else {
                repairVersionsFound(round, answer, by: index, of: &replica, in: &turn)
            }
        case .digested(let round, let digest):
            digested(round, digest, by: index, store: turn.store)
        case .tombstoneHeld(let key, let version, let holds):
            if holds { tombstones.confirm(key, version, by: Electorate.bit(at: index)) }
        default:
            break
        }
    }

    /// Resends unanswered requests, and does a bounded part of the work that is not urgent.
    mutating func tick(of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        if turn.now >= beaconAt + replica.settings.beacon {
            wantsConfirm = true
            sendConfirmIfWanted(of: &replica, in: &turn)
        }
        trimFlights(everyone: replica.electorate.everyone, maximumTail: replica.settings.maximumTail)
        resendFlights(of: &replica, in: &turn)
        tickTransactions(of: &replica, in: &turn)
        tickVerification(of: &replica, in: &turn)
        guard !isDrained else { return }
        askForPromises(of: &replica, in: &turn)
        watchOwnDisk(now: turn.now)
        tickKeys(of: &replica, in: &turn)
        tickSync(of: &replica, in: &turn)
        startSyncIfPossible(of: &replica, in: &turn)
        tickRepair(of: &replica, in: &turn)
        tickTombstoneSearch(of: &replica, in: &turn)
        collectTombstones(of: &replica, in: &turn)
        handOverIfReluctant(of: &replica, now: turn.now)
        forgetLogIfUnwatched(now: turn.now)
    }

    /// The connection to a member closed.
    mutating func lost(_ node: NodeID, of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        if let refusal = replica.quorumRefusal(isWrite: false) { refuseWaiting(refusal, in: &turn) }
        restartSync(without: node, of: &replica, in: &turn)
    }

    /// Answers every open operation: with `unknown` if something was proposed for it, otherwise with `refusal`.
    func end(_ refusal: Refusal, electorate: Electorate, in turn: inout Turn<some ReplicaStore>) {
        for flight in flights.dropFirst(head) where !flight.isChosen {
            guard let id = flight.operation else { continue }
            turn.answer(id, .unknown(acked: electorate.count(flight.acks), required: electorate.writeQuorum))
        }
        endTransactions(refusal, electorate: electorate, in: &turn)
        for id in allWaiting { turn.answer(id, .refused(refusal)) }
    }
}
