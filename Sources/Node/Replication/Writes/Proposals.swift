import KVProtocols

/// A leader's proposals and their acknowledgements, indexed by sequence number.
///
/// A proposal is appended, sent, chosen and finally trimmed. Proposals can be chosen in any order, but are trimmed in
/// sequence. Unless stated otherwise, a sequence number passed to a method must be in `retained`.
struct Proposals: Sendable {
    /// A record proposed under this ballot, kept until every member has it.
    struct Proposal: Sendable {
        let key: Key
        /// The proposed record. It is freed once it is chosen and reported to any watchers. From then on, it is read
        /// from the store.
        var record: Record?
        var acks: Electorate.Set
        /// The ID of the client's operation that waits for this proposal.
        var operation: UInt64?
        /// The counter's new value, if the operation is an increment.
        let counterValue: Int64?
        /// The length of the record's value.
        let bytes: Int
        var transactionRole = TransactionRole.none
        /// The number of proposals, starting with this one, that are reported to watchers together because they belong
        /// to one transaction.
        var groupSize: UInt16 = 1
        var isChosen = false
        /// Whether the proposal has a write quorum, but a hold delays its commit.
        var isHeld: Bool = false
        /// Whether the write only renews the key's expiry time, and is therefore left out of the change log.
        var isRenewal: Bool = false
        var sentAt: UInt64
    }

    /// A proposal's role in a transaction.
    enum TransactionRole: Sendable {
        case none
        /// A transaction's write that has not been sent to the members, because the transaction is not chosen yet.
        case withheld
        /// A transaction's write that may be sent, because the transaction is chosen.
        case released
    }

    /// The proposals. `entries[i]` has the sequence number `firstSequence + i`.
    private var entries: [Proposal] = []
    private var firstSequence: UInt64 = 1
    /// The number of trimmed entries at the front of `entries`. They are removed in batches.
    private var trimmedCount = 0
    /// For each key, the sequence number of the newest proposal that was sent, until that proposal is chosen.
    private var newestInFlightByKey: [Key: UInt64] = [:]
    private(set) var unchosenCount = 0
    /// The sequence number of the first unchosen proposal, or `nextSequence` if all are chosen.
    private(set) var firstUnchosen: UInt64 = 1

    /// The sequence number of the next proposal.
    var nextSequence: UInt64 { firstSequence + UInt64(entries.count) }

    /// The sequence numbers of the proposals that have not been trimmed.
    var retained: Range<UInt64> { firstSequence + UInt64(trimmedCount)..<nextSequence }

    subscript(sequence: UInt64) -> Proposal { entries[position(sequence)] }

    private func position(_ sequence: UInt64) -> Int { Int(sequence - firstSequence) }

    func isChosen(_ sequence: UInt64) -> Bool { entries[position(sequence)].isChosen }

    mutating func markLastAsRenewal() { entries[entries.count - 1].isRenewal = true }

    func acks(of sequence: UInt64) -> Electorate.Set { entries[position(sequence)].acks }

    /// Returns the sequence number of the key's newest sent proposal, or `nil` if that proposal is chosen.
    func newestInFlight(_ key: Key) -> UInt64? { newestInFlightByKey[key] }

    func isInFlight(_ key: Key) -> Bool { newestInFlightByKey[key] != nil }

    /// Whether a failover could still undo the key's newest sent proposal. A failover cannot undo a write of a chosen
    /// transaction.
    func isUncommitted(_ key: Key) -> Bool {
        newestInFlightByKey[key].map { entries[position($0)].transactionRole != .released } ?? false
    }

    /// The sequence number of each key's last retained proposal, excluding withheld writes. O(retained).
    var lastSequenceByKey: [Key: UInt64] {
        var last: [Key: UInt64] = [:]
        for position in trimmedCount..<entries.count where entries[position].transactionRole != .withheld {
            last[entries[position].key] = firstSequence + UInt64(position)
        }
        return last
    }

    // MARK: - Sending

    mutating func append(_ proposal: consuming Proposal) {
        entries.append(proposal)
        unchosenCount += 1
    }

    /// Records that a write was sent for the first time.
    mutating func markInFlight(_ key: Key, _ sequence: UInt64) { newestInFlightByKey[key] = sequence }

    /// Allows a withheld write to be sent, because its transaction is chosen.
    mutating func release(_ sequence: UInt64, now: UInt64) {
        entries[position(sequence)].transactionRole = .released
        entries[position(sequence)].sentAt = now
    }

    mutating func markResent(_ sequence: UInt64, now: UInt64) { entries[position(sequence)].sentAt = now }

    /// Makes every retained proposal overdue, so that `Leadership.resendProposals` does not wait for its resend
    /// timeout.
    mutating func resendSoon() {
        for position in trimmedCount..<entries.count { entries[position].sentAt = 0 }
    }

    // MARK: - Choosing

    /// Adds acknowledgements to a proposal. Accepts any sequence number, because the number may come from a peer.
    /// - Returns: all acknowledgements of the proposal, or `nil` if none is new or the proposal is unknown.
    @discardableResult
    mutating func acknowledge(_ sequence: UInt64, by members: Electorate.Set) -> Electorate.Set? {
        guard sequence >= firstSequence, sequence < nextSequence else { return nil }
        let position = position(sequence)
        let acks = entries[position].acks | members
        guard acks != entries[position].acks else { return nil }
        entries[position].acks = acks
        return acks
    }

    mutating func setHeld(_ sequence: UInt64, _ isHeld: Bool) { entries[position(sequence)].isHeld = isHeld }

    /// Marks a proposal as chosen. Must be called only once for each proposal.
    mutating func markChosen(_ sequence: UInt64) {
        entries[position(sequence)].isChosen = true
        unchosenCount -= 1
        while firstUnchosen < nextSequence, isChosen(firstUnchosen) { firstUnchosen += 1 }
    }

    /// Marks the key as no longer in flight if this chosen proposal is its newest, and returns whether it did so.
    mutating func finishInFlight(_ key: Key, chosen sequence: UInt64) -> Bool {
        guard newestInFlightByKey[key] == sequence else { return false }
        newestInFlightByKey[key] = nil
        return true
    }

    /// Frees the record of a chosen proposal.
    mutating func dropRecord(_ sequence: UInt64) { entries[position(sequence)].record = nil }

    /// Detaches these operations from their unchosen proposals. Returns each detached operation with its proposal's
    /// acknowledgements.
    mutating func detachOperations(_ ids: Set<UInt64>) -> [(id: UInt64, acks: Electorate.Set)] {
        var abandoned: [(id: UInt64, acks: Electorate.Set)] = []
        for position in position(firstUnchosen)..<entries.count {
            guard let id = entries[position].operation, !entries[position].isChosen, ids.contains(id) else { continue }
            entries[position].operation = nil
            abandoned.append((id, entries[position].acks))
        }
        return abandoned
    }

    /// Trims chosen proposals before `limit` from the front.
    ///
    /// A proposal that some members have not acknowledged is trimmed only while more than `maximumTail` proposals are
    /// retained. If the proposal was sent after the time `recentSince`, the threshold is 16 times as high, because
    /// under load the slower follower can be that far behind without needing a repair.
    /// - Returns: the key of the next trimmed proposal that some members lack, and those members, which need repair.
    ///   Call again until the result is `nil`.
    mutating func trim(
        before limit: UInt64, allMembers: Electorate.Set, maximumTail: Int, recentSince: UInt64 = .max
    ) -> (key: Key, missing: Electorate.Set)? {
        while trimmedCount < entries.count, entries[trimmedCount].isChosen, firstSequence + UInt64(trimmedCount) < limit
        {
            let missing = allMembers & ~entries[trimmedCount].acks
            let tail: Int = entries[trimmedCount].sentAt > recentSince ? 16 * maximumTail : maximumTail
            guard missing == 0 || entries.count - trimmedCount > tail else { break }
            trimmedCount += 1
            if missing != 0 { return (entries[trimmedCount - 1].key, missing) }
        }
        if trimmedCount >= 256, trimmedCount * 2 >= entries.count {
            entries.removeFirst(trimmedCount)
            firstSequence += UInt64(trimmedCount)
            trimmedCount = 0
        }
        return nil
    }

    /// Describes each violated invariant. Cost: O(proposals from `firstUnchosen` on). The chosen prefix grows long
    /// while a member is down, so only its last proposal is checked.
    func checkInvariants(electorate: Electorate) -> [String] {
        guard firstSequence + UInt64(trimmedCount) <= firstUnchosen, firstUnchosen <= nextSequence else {
            return ["the first unchosen proposal \(firstUnchosen) is out of range"]
        }
        if trimmedCount == entries.count, unchosenCount == 0, newestInFlightByKey.isEmpty { return [] }
        var check = Invariants()
        var (countedUnchosen, inFlight) = (0, 0)
        for sequence in max(firstSequence, firstUnchosen - 1)..<nextSequence {
            let proposal = self[sequence]
            check.require(
                (proposal.isChosen || proposal.isHeld) == electorate.isWriteQuorum(proposal.acks),
                else: "proposal \(sequence) \(proposal.isChosen ? "is chosen without" : "is unchosen despite") a quorum"
            )
            check.require(
                sequence > firstUnchosen || proposal.isChosen == (sequence < firstUnchosen),
                else: "proposal \(firstUnchosen) is not the first unchosen proposal")
            check.require(
                proposal.transactionRole != .withheld || proposal.acks == 0,
                else: "withheld write \(sequence) is acknowledged")
            guard !proposal.isChosen else { continue }
            countedUnchosen += 1
            guard !proposal.key.isTransactionRecord else { continue }
            check.require(proposal.record?.version.sequence == sequence, else: "proposal \(sequence) lacks its record")
            guard proposal.transactionRole != .withheld, let newest = newestInFlightByKey[proposal.key] else {
                continue
            }
            check.require(sequence <= newest, else: "proposal \(sequence) is newer than its key's newest proposal")
            if sequence == newest { inFlight += 1 }
        }
        check.require(
            countedUnchosen == unchosenCount,
            else: "the unchosen count is \(unchosenCount) instead of \(countedUnchosen)")
        check.require(inFlight == newestInFlightByKey.count, else: "a key is in flight without an unchosen proposal")
        return check.violations
    }
}
