internal import KVPeers
internal import KVProtocols
internal import KVReplication

/// Identifies a replication message without comparing the data that it carries. A resent message has the same identity.
struct MessageIdentity: Hashable, Sendable {
    enum Subject: Hashable, Sendable {
        /// A `predecessor` message is sent after a promise, and describes the previous leader and its change log.
        case promise, predecessor
        /// A transaction record.
        case register(sequence: UInt64)
        case record(Key, Version, isCopy: Bool)
        case copies(round: UInt64)
        case query(round: UInt64)
        case queryResult(round: UInt64)
        case walkPage(round: UInt64)
        case recentVersions(round: UInt64)
        case recentVersionsFound(round: UInt64)
    }

    let partition: PartitionID
    let header: Header
    let subject: Subject

    /// Whether the recipient no longer needs `other` once it gets this message.
    func supersedes(_ other: MessageIdentity) -> Bool {
        guard partition == other.partition else { return false }
        return switch (subject, other.subject) {
        case (.promise, .promise), (.predecessor, .predecessor): header.ballot > other.header.ballot
        case (.register(let sequence), .register(let older)):
            (header.ballot, sequence) > (other.header.ballot, older)
        default: false
        }
    }
}

/// The properties of a message that decide where it waits in a `PeerOutbox`.
extension PeerMessage {
    /// Whether the message may travel in a frame of the kind `quietMessages`.
    var isQuiet: Bool {
        switch self {
        case .journal(.reached), .time: true
        default: false
        }
    }

    /// A group of messages that keep their order, unless they are large or urgent.
    enum Flow: Hashable, Sendable {
        case partition(PartitionID)
        /// All messages except replication messages: requests (including those that have no response), responses,
        /// journal marks and clock readings.
        case requests
    }

    var flow: Flow { if case .machine(let partition, _, _) = self { .partition(partition) } else { .requests } }

    /// Whether leaders and elections would time out if the message waited behind data.
    var isUrgent: Bool {
        switch self {
        case .journal, .time: true
        case .request, .reply: false
        case .machine(_, _, let message):
            switch message {
            case .preVote, .preVoteGranted, .prepare, .promised, .confirm, .confirmed, .verify, .verified, .accepted,
                .applied,
                .leadershipRequest, .handOver, .resigned, .install, .rejected:
                true
            default: false
            }
        }
    }

    /// Whether the message is a response to a candidate. A candidate repeats its request several times a second, so
    /// such responses are often duplicated.
    var isElectionResponse: Bool {
        switch self {
        case .machine(_, _, .promised), .machine(_, _, .predecessor): true
        default: false
        }
    }

    /// Whether the message must not overtake any earlier request or response, even one that is waiting or in transit in
    /// the `LargeMessageQueue`. This applies to a `.replica` reply, which the recipient may take as confirmation that
    /// the earlier messages have arrived.
    var mustNotOvertake: Bool { if case .reply(_, .replica) = self { true } else { false } }

    /// The identity by which duplicates are detected; `nil` for messages whose duplicates are cheap.
    var identity: MessageIdentity? {
        guard case .machine(let partition, let header, let message) = self else { return nil }
        let subject: MessageIdentity.Subject? =
            switch message {
            case .promised: .promise
            case .predecessor: .predecessor
            case .register(let register): .register(sequence: register.version.sequence)
            case .accept(let key, let record): .record(key, record.version, isCopy: false)
            case .copy(let key, let record): .record(key, record.version, isCopy: true)
            case .copyAll(let round, _): .copies(round: round)
            case .query(let round, _): .query(round: round)
            case .queryResult(let round, _, _): .queryResult(round: round)
            case .walked(let round, _): .walkPage(round: round)
            case .recentVersions(let round, _, _, _): .recentVersions(round: round)
            case .recentVersionsFound(let round, _): .recentVersionsFound(round: round)
            default: nil
            }
        return subject.map { MessageIdentity(partition: partition, header: header, subject: $0) }
    }
}

/// A message in a queue.
struct QueuedMessage: Sendable {
    let message: PeerMessage
    /// The message's memory use in bytes.
    let memoryBytes: Int
    let identity: MessageIdentity?
}
