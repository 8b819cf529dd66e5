public import KVProtocols

/// Accessors that expose the machine's state to other components. The protocol itself makes no decisions with them.
extension PartitionMachine {
    /// The partition's state as saved in the store.
    public var state: PartitionState { replica.state }
    public var isMember: Bool { replica.isMember }
    public var isLeading: Bool { leadership != nil }
    /// Whether `Input.turnEnd` would have an effect. The getter is `mutating` because an ordinary getter would copy the
    /// machine, which is kilobytes in size.
    public var awaitsTurnEnd: Bool { mutating get { leadership?.awaitsTurnEnd == true } }
    /// Whether the records were found to differ from the digest. Only a wipe or an accepted data loss ends a
    /// quarantine.
    public var isQuarantined: Bool { replica.integrity.isQuarantined }
    public var integrityWork: IntegrityWork { replica.integrity.pendingWork }
    /// How often the versions that a leader sent for verification differed from this replica's versions, although the
    /// digests show that both replicas had stored the same records.
    public var verificationMismatchCount: UInt64 { replica.claimMismatchCount }

    /// The ballot under which this machine leads; `nil` when it does not.
    public var leadingBallot: Ballot? { leadership?.ballot }

    /// Whether this leader has completed its sync: it knows every key's record, and each of these records is chosen in
    /// every active member set.
    public var isSynced: Bool { leadership.map { $0.knowsAllKeys && $0.transactions.isTakeoverComplete } ?? false }

    /// Whether this leader cannot serve any request, because too few members are reachable to determine the keys'
    /// chosen records.
    public var lacksQuorumToSync: Bool {
        leadership?.knowsAllKeys == false && replica.quorumRejection(isWrite: true) != nil
    }

    /// Whether this leader is repairing a member that has responded at or after `time`.
    public func isRepairing(since time: UInt64) -> Bool {
        (leadership?.repair?.lastProgressAt).map { $0 >= time } ?? false
    }

    /// The number of keys that this leader cannot serve, because its own record of the key is corrupt and no other
    /// member has supplied an intact record.
    public var corruptCount: Int { leadership?.knownKeys.corruptCount ?? 0 }

    /// The members that are not known to have every record; empty unless this machine leads.
    ///
    /// A member that is only briefly behind is not listed. A member that has not acknowledged a chosen proposal is
    /// listed after two resends without a response. This node itself is listed in three cases: its own disk has been
    /// busy for the duration of two resends, it is quarantined, or it is running the integrity check that precedes a
    /// reduction in the number of members. Cost: O(writes that some member has not acknowledged).
    public var lagging: [NodeID] {
        guard let leadership else { return [] }
        let electorate = replica.electorate
        var upToDateMembers =
            leadership.upToDateMembers(allMembers: electorate.allNodes, timeout: 2 * replica.settings.retransmitTimeout)
            & replica.reachable
        if isQuarantined || replica.state.membership.isShrinking && replica.integrity.isCheckAwaited {
            upToDateMembers &= ~replica.ownBit
        }
        return electorate.nodes.filter { electorate.bit(of: $0) & upToDateMembers == 0 }
    }

    /// How many milliseconds this leader's latest proposals have waited for their quorum; 0 unless it leads.
    package func commitDelay(now: UInt64) -> UInt64 { leadership?.commitDelay.milliseconds(now: now) ?? 0 }

    /// The members that this leader is waiting for: those that have not voted for its oldest uncommitted proposal or,
    /// if there is no such proposal, those that have not responded to the latest confirmation round.
    package var awaitedMembers: [NodeID] {
        guard let leadership else { return [] }
        let proposals: Proposals = leadership.proposals
        // Skip the withheld writes of transactions: no member can acknowledge them until their transaction is chosen.
        let oldest: UInt64 =
            (proposals.firstUnchosen..<proposals.nextSequence).first {
                !proposals.isChosen($0) && proposals[$0].transactionRole != .withheld
            }
            ?? proposals.nextSequence
        return replica.electorate.nodes.enumerated().filter { index, _ in
            oldest < proposals.nextSequence
                ? proposals.acks(of: oldest) & Electorate.bit(at: index) == 0
                : leadership.confirmation.lastRound(respondedBy: index) + 1 < leadership.confirmation.nextRound
        }.map(\.element)
    }

    /// The position of the walk (a comparison of the members' keys, in key order) that is in progress for the leader's
    /// sync or for the repair of a member; `nil` if there is none. O(1).
    public var walk: WalkPosition? {
        if let sync = leadership?.sync {
            return WalkPosition(buckets: sync.bucketsToWalk, after: sync.walkPosition, isFinished: sync.isWalkFinished)
        }
        return leadership?.repair?.walk
    }

    /// Describes each violated invariant of the leader's state. The result is empty if the state is consistent, or if
    /// this machine does not lead.
    ///
    /// For simulators and tests, between steps. Servers do not call it, because it visits every pending operation.
    public func checkInvariants() -> [String] { leadership?.checkInvariants(electorate: replica.electorate) ?? [] }

    /// Returns the changes after `version`, for watchers. If `version` is `nil`, returns no changes, only a version at
    /// which a watch can start. Every write that is acknowledged after this call will be reported.
    ///
    /// Cost: logarithmic in the size of the change log. If `version` is older than the change log, as after an
    /// election, the cost is O(`MachineSettings.recentChanges`) plus one lookup in the store for each change found.
    /// - Parameters:
    ///   - prefix: changes of keys without this prefix may be omitted, or have an empty value.
    ///   - includesValues: if `false`, any value may be empty. If `true`, the result can end before `limit`, once its
    ///     values reach `Changes.pageBytes`. Large values may be read from the store.
    public mutating func changes(
        after version: Version?, prefix: [UInt8] = [], includesValues: Bool = true, limit: Int, now: UInt64,
        store: some ReplicaStore
    ) -> Changes {
        leadership?.changes(
            after: version, prefix: prefix, includesValues: includesValues, limit: limit, of: &replica, now: now,
            store: store) ?? .notLeading
    }
}

/// The progress of a leader's walk through the keys. It is for display only, and no decision depends on it.
public struct WalkPosition: Hashable, Sendable {
    /// A bit mask of the digest buckets in which members differ. Only keys in these buckets are compared.
    public var buckets: UInt64
    /// The walk's position: it has passed every key up to and including this one; `nil` at its beginning.
    public var after: Key?
    /// Whether all keys have been compared. Repairs of the differences may still be in flight.
    public var isFinished: Bool

    public init(buckets: UInt64, after: Key?, isFinished: Bool) {
        self.buckets = buckets
        self.after = after
        self.isFinished = isFinished
    }
}

extension Leadership {
    fileprivate var awaitsTurnEnd: Bool {
        mutating get { confirmation.isRoundRequested || keyReservation.hasReleasedKeys }
    }
}
