public import KVProtocols

/// The header of every message: its sender's epoch, ballot and purge epoch (docs/maintainers/protocol.md, "The
/// fences").
///
/// A member accepts a leader's message only if the member has the same epoch, and neither the member's promise nor its
/// purge epoch is higher. A response repeats the header of the request.
public struct Header: Hashable, Sendable {
    public var epoch: UInt64
    public var ballot: Ballot
    public var purgeEpoch: UInt64

    public init(epoch: UInt64, ballot: Ballot, purgeEpoch: UInt64) {
        self.epoch = epoch
        self.ballot = ballot
        self.purgeEpoch = purgeEpoch
    }
}

/// The messages between the state machines of one partition's replicas. Any message may be lost, repeated, delayed or
/// reordered.
public enum Message: Hashable, Sendable {
    // Messages from a candidate, and their responses.
    /// Requests a pre-vote, which changes no state. A candidate sends this before raising its ballot, so that a poorly
    /// connected node does not disrupt a working leader. `isForced` means that the leader itself agreed to transfer
    /// leadership.
    case preVote(Membership, isForced: Bool)
    /// Grants a pre-vote. A member also sends this message along with a promise that is slow to transmit, so that the
    /// candidate keeps waiting.
    case preVoteGranted
    /// Requests a promise to reject lower ballots.
    case prepare(Membership, isForced: Bool)
    /// The response to `prepare`: the promise is durable. Contains the digest of the member's records at this moment,
    /// and the member's transaction record.
    case promised(PartitionDigest, LookupResult<Register>)
    /// Sent after a promise, so that the new leader can continue its predecessor's change log. Contains the ballot of
    /// the last leader that the member followed, and that leader's change log if the member itself was that leader.
    case predecessor(Ballot, ChangeHistory?)

    // Messages from a leader to members, and their responses.
    /// Store this new record.
    case accept(Key, Record)
    /// Store this transaction record. The response is `accepted`, as for any record.
    case register(Register)
    /// The response to `accept` or `register`: the record whose version consists of the header's ballot and this
    /// sequence number is durable.
    case accepted(sequence: UInt64)
    /// Equivalent to an `accept` for each of these sequence numbers, but the member takes the key-value records from
    /// its stored transaction record. With `mayWait`, no client waits for these records, so they may share a later disk
    /// sync.
    case apply(Range<UInt64>, mayWait: Bool)
    /// Like an `accepted` for each of these sequence numbers.
    case applied(Range<UInt64>)
    /// Store this chosen record, preserving its version.
    case copy(Key, Record)
    case copied(Key, Version)
    /// Store these chosen records, preserving their versions.
    case copyAll(round: UInt64, [KeyRecord])
    /// The response to `copyAll`: every record of that round, or a newer record of its key, is durable.
    case copiedAll(round: UInt64)
    /// Requests confirmation that the member still accepts the header's ballot. Also serves as the leader's heartbeat.
    case confirm(round: UInt64)
    case confirmed(round: UInt64)
    /// Like `confirm`, but also checks that the member has the versions that the claim describes. The member responds
    /// with `verified` if it has them, and otherwise with `confirmed`.
    case verify(round: UInt64, VersionClaim)
    case verified(round: UInt64)
    /// Requests the member's record of this key.
    case query(round: UInt64, Key)
    /// The response to `query`: the member's record, or `nil` if it has none.
    case queryResult(round: UInt64, Key, Record?)
    /// Requests the member's current digest.
    case digest(round: UInt64)
    /// The response to `digest`.
    case digested(round: UInt64, PartitionDigest)
    /// Requests one page of a walk: the member's versions of the keys after `after` in these digest buckets (bit i is
    /// bucket i).
    case walk(round: UInt64, buckets: UInt64, after: Key?)
    /// The response to `walk`.
    case walked(round: UInt64, WalkPage)
    /// Requests the member's versions of `keys`, and of the keys that it changed most recently in these buckets. With
    /// `asOfPromise`, the member reports the versions that it had when it promised the header's ballot.
    case recentVersions(round: UInt64, buckets: UInt64, asOfPromise: Bool, keys: [Key])
    /// The requested versions; `nil` if the member no longer knows them.
    case recentVersionsFound(round: UInt64, RecentVersions?)
    /// Checks whether the member has exactly this tombstone.
    case tombstone(Key, Version)
    /// The response to `tombstone`: whether the member has verified that it holds exactly this tombstone.
    case tombstoneHeld(Key, Version, holds: Bool)
    /// Purge this tombstone, because all members have exactly this one.
    case purge(Key, Version)

    // Hints that safety does not depend on.
    /// Sent by the preferred leader when it is in sync, to request a leadership transfer at a convenient time.
    case leadershipRequest
    /// Sent by a leader that has stopped proposing. The recipient should start an election now, with `isForced` set.
    case handOver
    /// Sent by a leader that stepped down.
    case resigned
    /// Delivers a membership that is newer than the recipient's, for the recipient to adopt.
    case install(Membership)
    /// The recipient's message was rejected. Contains the reason and the sender's state.
    case rejected(Rejection)
}

extension Message {
    /// The key that the message refers to; `nil` if it refers to none or to several.
    public var key: Key? {
        switch self {
        case .accept(let key, _), .copy(let key, _), .copied(let key, _), .query(_, let key),
            .queryResult(_, let key, _),
            .tombstone(let key, _), .tombstoneHeld(let key, _, _), .purge(let key, _):
            key
        default: nil
        }
    }
}

/// The reason why a message was rejected, and the state of the rejecting member.
public struct Rejection: Hashable, Sendable {
    public enum Reason: UInt8, Hashable, Sendable {
        /// The member has promised a higher ballot.
        case ballot
        /// The rejected message has a different membership epoch from the rejecting member.
        case membership
        /// The rejected message's purge epoch is too low.
        case purgeEpoch
        /// The member knows a live leader.
        case leaderAlive
        /// The member's records in the requested page of a walk are corrupt, so it cannot supply that page.
        case storage
    }

    public var reason: Reason
    public var promised: Ballot
    public var epoch: UInt64
    public var purgeEpoch: UInt64

    public init(reason: Reason, promised: Ballot, epoch: UInt64, purgeEpoch: UInt64) {
        self.reason = reason
        self.promised = promised
        self.epoch = epoch
        self.purgeEpoch = purgeEpoch
    }
}

/// One page of a walk, which lists a replica's keys and their versions in ascending key order. The walk continues after
/// `next`, which is `nil` on the last page.
public struct WalkPage: Hashable, Sendable {
    public struct Entry: Hashable, Sendable {
        public var key: Key
        public var version: Version

        public init(key: Key, version: Version) {
            self.key = key
            self.version = version
        }
    }

    public var entries: [Entry]
    /// The inclusive upper bound of the page: no key up to this bound is left for a later page. The bound need not be
    /// among `entries`.
    public var next: Key?

    public init(entries: [Entry], next: Key?) {
        self.entries = entries
        self.next = next
    }
}

/// A message to be sent.
public struct Outgoing: Hashable, Sendable {
    public var to: NodeID
    public var header: Header
    public var message: Message

    public init(to: NodeID, header: Header, message: Message) {
        self.to = to
        self.header = header
        self.message = message
    }

    /// Moves the message out, which unlike a copy needs no reference counting. This value must not be sent afterwards.
    public mutating func takeMessage() -> Message { exchange(&message, with: .preVoteGranted) }

    /// Moves this value out without copying its message; see `takeMessage`.
    public mutating func take() -> Outgoing { Outgoing(to: to, header: header, message: takeMessage()) }
}
