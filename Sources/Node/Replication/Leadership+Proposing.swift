import KVProtocols

/// Rule 2: proposing records, counting votes, answering clients.
extension Leadership {
    /// A record proposed under this ballot, kept until every member has it.
    struct Flight: Sendable {
        let key: Key
        /// The proposed record. It is released once it is chosen and, if anybody watches, reported; from then on the
        /// store has it.
        var record: Record?
        var acks: Electorate.Set
        /// The client's operation that waits for this proposal.
        var operation: UInt64?
        /// The result of an increment.
        let number: Int64?
        /// The length of the record's value.
        let bytes: Int
        var part = Part.none
        /// How many proposals, from this one on, watchers hear of together: those of one transaction.
        var together: UInt16 = 1
        var isChosen = false
        var sentAt: UInt64
    }

    /// What a proposal has to do with a transaction.
    enum Part: Sendable {
        case none
        /// A write that nobody has heard of, as its transaction is not chosen.
        case held
        case released
    }

    var nextSequence: UInt64 { firstSequence + UInt64(flights.count) }

    /// Gives a record its version and sends it to all members, while this node's disk stores it at the same time.
    mutating func propose(
        _ key: Key, value: [UInt8]?, expiresAt: UInt64, operation: UInt64? = nil, number: Int64? = nil,
        of replica: inout Replica, in turn: inout Turn<some ReplicaStore>
    ) {
        let sequence = nextSequence
        let origin = origin(of: key, isClients: operation != nil, recent: &replica.recent, store: turn.store)
        let record = Record(
            key: key, version: Version(ballot: ballot, sequence: sequence), value: value, expiresAt: expiresAt)
        flights.append(
            Flight(
                key: key, record: record, acks: 0, operation: operation, number: number, bytes: value?.count ?? 0,
                sentAt: turn.now))
        unchosen += 1
        sendOut(key, record, origin, of: &replica, in: &turn)
    }

    /// Lets all members store a record that is among the proposals.
    mutating func sendOut(
        _ key: Key, _ record: Record, _ origin: RecentRecords.Origin, of replica: inout Replica,
        in turn: inout Turn<some ReplicaStore>
    ) {
        newestInFlight[key] = record.version.sequence
        replica.sendToOthers(.accept(key, record), in: &turn)
        replica.put(key, record, replacing: turn.store.version(of: key), origin: origin, store: &turn.store)
        turn.sendWhenDurable(.accepted(sequence: record.version.sequence), to: replica.me, replica.header)
    }

    /// A member has stored the proposal durably: with a write quorum it is chosen.
    mutating func accepted(
        _ sequence: UInt64, by index: Int, of replica: inout Replica, in turn: inout Turn<some ReplicaStore>
    ) {
        guard sequence >= firstSequence, sequence < nextSequence else { return }
        let position = Int(sequence - firstSequence)
        let acks = flights[position].acks | Electorate.bit(at: index)
        guard acks != flights[position].acks else { return }
        flights[position].acks = acks
        peers[index].resendWindow.answered()
        if !flights[position].isChosen, replica.electorate.isWriteQuorum(acks) {
            chosen(position, of: &replica, in: &turn)
        }
        if acks == replica.electorate.everyone {
            trimFlights(everyone: acks, maximumTail: replica.settings.maximumTail)
        }
    }

    private mutating func chosen(
        _ position: Int, of replica: inout Replica, in turn: inout Turn<some ReplicaStore>
    ) {
        let flight = flights[position]
        let version = Version(ballot: ballot, sequence: firstSequence + UInt64(position))
        flights[position].isChosen = true
        while firstUnchosen < nextSequence, flights[Int(firstUnchosen - firstSequence)].isChosen { firstUnchosen += 1 }
        if log == nil {
            flights[position].record = nil
        } else if tellOfChosen() {
            turn.output.hasNews = true
        }
        unchosen -= 1
        if flight.key.isRegister {
            registerChosen(acks: flight.acks, of: &replica, in: &turn)
            return releaseReads(in: &turn)
        }
        if let id = flight.operation {
            let electorate = replica.electorate
            turn.answer(
                id,
                .written(
                    version, acks: electorate.count(flight.acks), required: electorate.writeQuorum,
                    value: flight.number))
        }
        if let record = flight.record, record.isTombstone {
            collectLater(flight.key, version, of: replica, now: turn.now)
        }
        if flight.part != .none { written(version.sequence, of: &replica, in: &turn) }
        // Proposals of one leader are ordered: once the newest of a key is chosen, the earlier ones are settled too,
        // but each client is answered only by its own quorum.
        if newestInFlight[flight.key] == version.sequence {
            newestInFlight[flight.key] = nil
            becameKnown(flight.key, of: &replica, in: &turn)
        }
        releaseReads(in: &turn)
    }

    // MARK: - Until every member has it

    /// Removes the proposals at the front that every member has. Keeps at most `maximumTail` that only a quorum has,
    /// and records which members would need a walk after that.
    mutating func trimFlights(everyone: Electorate.Set, maximumTail: Int) {
        // Watchers hear of a transaction once all of it is chosen: until then its first writes stay, too.
        let told = log?.next ?? .max
        while head < flights.count, flights[head].isChosen, firstSequence + UInt64(head) < told {
            let missing = everyone & ~flights[head].acks
            if missing != 0 {
                guard flights.count - head > maximumTail else { break }
                if flights[head].key.isRegister {
                    transactions.outdated |= missing
                } else {
                    markMayLack(flights[head].key, of: missing)
                }
            }
            head += 1
        }
        if head >= 256, head * 2 >= flights.count {
            flights.removeFirst(head)
            firstSequence += UInt64(head)
            head = 0
        }
    }

    /// Resends unanswered proposals to the members that can be reached, a bounded number per tick.
    mutating func resendFlights(of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        guard head < flights.count else { return }
        var round = ResendRound(peers, among: replica.reachable & ~mine, now: turn.now)
        var last: [Key: Int]?
        for position in head..<flights.count {
            guard round.open != 0, !isDrained else { break }
            let flight = flights[position]
            guard flight.part != .held else { continue }
            guard turn.now >= flight.sentAt + replica.settings.resendTimeout(bytes: flight.bytes) else { continue }
            let missing = round.open & ~flight.acks
            guard missing != 0 else { continue }
            if flight.key.isRegister {
                flights[position].sentAt = turn.now
                if let register = transactions.register {
                    replica.sendToOthers(.register(register), among: missing, in: &turn)
                    round.spend(flight.bytes, on: missing)
                }
                continue
            }
            if last == nil { last = lastFlights }
            if let newer = last?[flight.key], newer > position {
                inherit(position, from: newer, of: &replica, in: &turn)
                continue
            }
            flights[position].sentAt = turn.now
            let version = Version(ballot: ballot, sequence: firstSequence + UInt64(position))
            if let record = flight.record ?? turn.store.record(of: flight.key).value, record.version == version {
                replica.sendToOthers(.accept(flight.key, record), among: missing, in: &turn)
                round.spend(record.value?.count ?? 0, on: missing)
            } else {
                // A newer record of the key replaced this one and has a flight of its own; or this one can't be read.
                if turn.store.version(of: flight.key).value.map({ $0 <= version }) ?? true {
                    markMayLack(flight.key, of: replica.electorate.everyone & ~flight.acks)
                }
                flights[position].acks = replica.electorate.everyone
            }
        }
        round.end(&peers, now: turn.now, shortest: replica.settings.retransmit)
    }

    /// The position in `flights` of the last proposal of each key still in flight. O(flights).
    private var lastFlights: [Key: Int] {
        var last: [Key: Int] = [:]
        for position in head..<flights.count where flights[position].part != .held {
            last[flights[position].key] = position
        }
        return last
    }

    /// A proposal that a newer one of its key replaced is never resent: on a member whose newer record is damaged it
    /// would take that record's place. A member that stored the newer record would not store the older one, so its vote
    /// counts for both.
    private mutating func inherit(
        _ position: Int, from newer: Int, of replica: inout Replica, in turn: inout Turn<some ReplicaStore>
    ) {
        flights[position].acks |= flights[newer].acks
        if !flights[position].isChosen, replica.electorate.isWriteQuorum(flights[position].acks) {
            chosen(position, of: &replica, in: &turn)
        }
    }
}
