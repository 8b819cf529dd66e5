import KVProtocols

/// Implements protocol rule 2: proposing records, counting acknowledgements and responding to clients.
extension Leadership {
    /// Assigns a version to a record and sends it to all members, in parallel with this node's own disk write.
    mutating func propose(
        _ key: Key, value: [UInt8]?, expiresAt: UInt64, operation: UInt64? = nil, counterValue: Int64? = nil,
        of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        let sequence = proposals.nextSequence
        let origin = recordWriteOrigin(
            of: key, isClientWrite: operation != nil, recent: &replica.recentChanges, store: turn.store)
        let record = Record(
            key: key, version: Version(ballot: ballot, sequence: sequence), value: value, expiresAt: expiresAt)
        replica.monitor.checkProposal(record.version, in: &turn)
        proposals.append(
            Proposals.Proposal(
                key: key, record: record, acks: 0, operation: operation, counterValue: counterValue,
                bytes: value?.count ?? 0,
                sentAt: turn.now))
        sendAndStore(key, record, origin, of: &replica, in: &turn)
    }

    /// Replaces an expired record with a tombstone. The tombstone keeps the expiry time, so that watchers can see why
    /// the value is gone.
    mutating func proposeExpiry(
        of key: Key, at expiresAt: UInt64, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        expirations[proposals.nextSequence] = Expiration(
            key: key, expiresAt: expiresAt, valuePrefix: turn.store.record(of: key).value?.value)
        propose(key, value: nil, expiresAt: expiresAt, of: &replica, in: &turn)
    }

    /// Sends a record that is already among the proposals to the other members, and stores it locally.
    mutating func sendAndStore(
        _ key: Key, _ record: Record, _ origin: RecentRecords.Origin, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        proposals.markInFlight(key, record.version.sequence)
        replica.sendToOthers(.accept(key, record), in: &turn)
        replica.put(key, record, replacing: turn.store.version(of: key), origin: origin, store: &turn.store)
        turn.sendWhenDurable(.accepted(sequence: record.version.sequence), to: replica.localNode, replica.header)
    }

    /// Handles a member's acknowledgement, which means that the proposal is durable on that member. Once a write quorum
    /// has acknowledged the proposal, it is chosen.
    mutating func handleAccepted(
        _ sequence: UInt64, by index: Int, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard let acks = proposals.acknowledge(sequence, by: Electorate.bit(at: index)) else { return }
        peers[index].resendWindow.recordResponse()
        if !proposals.isChosen(sequence), replica.electorate.isWriteQuorum(acks) {
            commitUnlessHeld(sequence, of: &replica, in: &turn)
        }
        if acks == replica.electorate.allNodes {
            trimProposals(of: replica, now: turn.now)
        }
    }

    /// Marks a proposal that has a write quorum as chosen, unless a hold delays that (rule 16).
    @inline(__always)
    mutating func commitUnlessHeld(
        _ sequence: UInt64, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        // After the last hold has ended, a proposal stays held until `releaseCommits`.
        let mayBeHeld: Bool = !holds.intact.isEmpty || !holds.heldSequences.isEmpty
        if mayBeHeld, holdCommit(sequence, now: turn.now) { return }
        handleChosen(sequence, of: &replica, in: &turn)
    }

    private mutating func handleChosen(
        _ sequence: UInt64, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        let proposal = proposals[sequence]
        let version = Version(ballot: ballot, sequence: sequence)
        turn.require(
            replica.electorate.memberCount(proposal.acks) >= replica.electorate.writeQuorumSize,
            else: .committedWithoutQuorum)
        proposals.markChosen(sequence)
        if !expirations.isEmpty, let expiration = expirations.removeValue(forKey: sequence) {
            turn.output.expirations.append(expiration)
        }
        if changeLog == nil {
            proposals.dropRecord(sequence)
        } else if logChosenChanges() {
            turn.output.hasWatchEvents = true
        }
        if proposal.key.isTransactionRecord {
            handleChosenTransactionRecord(acks: proposal.acks, of: &replica, in: &turn)
            return respondToUnblockedReads(in: &turn)
        }
        if let id = proposal.operation {
            let electorate = replica.electorate
            turn.respond(
                id,
                .written(
                    version, acks: electorate.memberCount(proposal.acks), required: electorate.writeQuorumSize,
                    value: proposal.counterValue))
        }
        if let record = proposal.record, record.isTombstone {
            queueForPurge(proposal.key, version, of: replica, now: turn.now)
        }
        if proposal.transactionRole != .none { handleChosenTransactionWrite(version.sequence, of: &replica, in: &turn) }
        // One leader's proposals are ordered, so once a key's newest proposal is chosen, the earlier proposals no
        // longer affect the key's record. Each client still gets its response only when its own proposal has a quorum.
        if proposals.finishInFlight(proposal.key, chosen: sequence) {
            markKnown(proposal.key, of: &replica, in: &turn)
        }
        respondToUnblockedReads(in: &turn)
    }

    // MARK: - Trimming and resending

    /// Removes the oldest proposals once every member has them. Proposals that only a quorum has are retained for the
    /// lagging members, up to the limit that `Proposals.trim` derives from `maximumTail`. When such a proposal is
    /// dropped, the members that have not acknowledged it are marked as needing repair.
    mutating func trimProposals(of replica: borrowing ReplicaState, now: UInt64) {
        let (allMembers, maximumTail) = (replica.electorate.allNodes, replica.settings.maximumTail)
        let recentSince: UInt64 = now - min(now, replica.settings.retransmitTimeout)
        // A transaction is reported to watchers once all its writes are chosen, so its first writes are retained until
        // then.
        let logPosition = changeLog?.nextSequence ?? .max
        while let (key, missing) = proposals.trim(
            before: logPosition, allMembers: allMembers, maximumTail: maximumTail, recentSince: recentSince)
        {
            if key.isTransactionRecord {
                transactions.outdatedMembers |= missing
            } else {
                markPossiblyMissing(key, on: missing)
            }
        }
    }

    /// Resends unacknowledged proposals to the reachable members, a bounded number per tick.
    mutating func resendProposals(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard !proposals.retained.isEmpty else { return }
        var round = ResendRound(peers, among: replica.reachable & ~ownBit, now: turn.now)
        var lastSequenceByKey: [Key: UInt64]?
        for sequence in proposals.retained {
            guard round.membersWithBudget != 0, !isDrainedForStepDown else { break }
            let proposal = proposals[sequence]
            guard proposal.transactionRole != .withheld else { continue }
            guard turn.now >= proposal.sentAt + replica.settings.resendTimeout(bytes: proposal.bytes) else { continue }
            var missing = round.membersWithBudget & ~proposal.acks
            for index in peers.indices
            where peers[index].ackProgress.isRequestQueued(
                sequence, now: turn.now, timeout: replica.settings.retransmitTimeout)
            {
                missing &= ~Electorate.bit(at: index)
            }
            guard missing != 0 else { continue }
            if proposal.key.isTransactionRecord {
                proposals.markResent(sequence, now: turn.now)
                if let register = transactions.newestTransactionRecord {
                    replica.sendToOthers(.register(register), among: missing, in: &turn)
                    round.spend(proposal.bytes, on: missing)
                }
                continue
            }
            if lastSequenceByKey == nil { lastSequenceByKey = proposals.lastSequenceByKey }
            if let newer = lastSequenceByKey?[proposal.key], newer > sequence {
                inheritAcks(sequence, from: newer, of: &replica, in: &turn)
                continue
            }
            proposals.markResent(sequence, now: turn.now)
            let version = Version(ballot: ballot, sequence: sequence)
            if let record = proposal.record ?? turn.store.record(of: proposal.key).value, record.version == version {
                replica.sendToOthers(.accept(proposal.key, record), among: missing, in: &turn)
                round.spend(record.value?.count ?? 0, on: missing)
            } else {
                // Either a newer record, with its own proposal, has replaced this proposal's record, or the record is
                // unreadable.
                if turn.store.version(of: proposal.key).value.map({ $0 <= version }) ?? true {
                    markPossiblyMissing(proposal.key, on: replica.electorate.allNodes & ~proposal.acks)
                }
                proposals.acknowledge(sequence, by: replica.electorate.allNodes)
            }
        }
        round.end(&peers, now: turn.now, minimumInterval: replica.settings.retransmitTimeout)
    }

    /// Counts the acknowledgements of a key's newer proposal as acknowledgements of its older proposal.
    ///
    /// A superseded proposal is never resent, because it would replace the newer record on a member where the newer
    /// record is corrupt. A member that stored the newer record would not store the older record, so its
    /// acknowledgement applies to both.
    private mutating func inheritAcks(
        _ sequence: UInt64, from newer: UInt64, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        proposals.acknowledge(sequence, by: proposals.acks(of: newer))
        if !proposals.isChosen(sequence), replica.electorate.isWriteQuorum(proposals.acks(of: sequence)) {
            commitUnlessHeld(sequence, of: &replica, in: &turn)
        }
    }
}
