public import KVProtocols

/// One partition's part in a cut across partitions: see "Cuts" in docs/maintainers/protocol.md.
extension PartitionMachine {
    /// The state of a hold when it ends.
    package enum HoldEnd: Sendable {
        /// No write in the range and after the cut was committed. `isCommitted` is whether all earlier proposals were.
        case intact(isCommitted: Bool)
        /// Such a write was committed after the time limit, or the leadership has ended.
        case broken
    }

    /// Whether `beginHold` would succeed. The conditions are those of a read barrier. Like the other getters here, it
    /// is `mutating` to avoid a copy of the machine.
    package var mayBeginHold: Bool {
        mutating get {
            leadership?.mayBeginHold == true && !replica.integrity.isQuarantined
                && replica.quorumRejection(isWrite: false) == nil
        }
    }

    /// The newest writes of the uncommitted transactions. They precede a cut that is taken now, but are not stored yet.
    public var withheldWrites: [Key: Record] { mutating get { leadership?.transactions.withheldWrites ?? [:] } }

    /// Whether any commit waits for `Input.releaseCommits`.
    package var hasHeldCommits: Bool { mutating get { leadership?.holds.heldSequences.isEmpty == false } }

    /// Takes a cut, and delays the commits of later writes in `range`. The caller must call `endHold`, and must bound
    /// the number of holds.
    /// - Parameter id: must never be used for another hold, which could otherwise stand in for a broken one.
    /// - Parameter limit: the monotonic time, in milliseconds, from which a commit breaks the hold instead of waiting.
    /// - Returns: the cut; `nil` unless `mayBeginHold`.
    package mutating func beginHold(_ id: UInt64, _ range: HeldRange, until limit: UInt64) -> PartitionCut? {
        guard mayBeginHold, let ballot = leadership?.ballot, let sequence = leadership?.proposals.nextSequence else {
            return nil
        }
        leadership?.holds.intact.append(CommitHolds.Hold(id: id, cut: sequence, range: range, limit: limit))
        return PartitionCut(epoch: replica.state.membership.epoch, ballot: ballot, sequence: sequence)
    }

    /// Ends a hold. The commits that it has delayed continue at the next `Input.releaseCommits` or tick.
    package mutating func endHold(_ id: UInt64) -> HoldEnd { leadership?.endHold(id) ?? .broken }

    /// Whether this member would confirm the cut's leader now. Unlike a `confirm` message, this changes no state.
    package mutating func confirms(_ cut: PartitionCut, isStateDurable: Bool) -> Bool {
        replica.isMember && replica.state.membership.epoch == cut.epoch && replica.state.promised == cut.ballot
            && isStateDurable
    }
}

extension Leadership {
    fileprivate var mayBeginHold: Bool {
        mutating get { knowsAllKeys && transactions.isTakeoverComplete && plannedStepDown == nil }
    }

    fileprivate mutating func endHold(_ id: UInt64) -> PartitionMachine.HoldEnd {
        guard let index = holds.intact.firstIndex(where: { $0.id == id }) else { return .broken }
        return .intact(isCommitted: holds.intact.remove(at: index).cut <= proposals.firstUnchosen)
    }
}
