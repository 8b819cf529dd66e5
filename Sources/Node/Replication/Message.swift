public import KVProtocols

/// The header of every message: the membership, ballot and purge epoch of its sender
/// (docs/maintainers/protocol.md, "The fences").
/// A member answers a leader only when its own membership is the same, its promise is not higher and its purge epoch is
/// not higher; an answer repeats the header of the question.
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

/// The messages between the machines of one partition. Any message may be lost, repeated, delayed or reordered.
public enum Message: Hashable, Sendable {
    // Messages from a candidate, and their answers.
    /// Would you promise? Changes nothing; asked before a ballot is raised, so that a node with a bad connection
    /// doesn't disturb a working leader. `polite`: the leader itself agreed to hand over.
    case preVote(Membership, polite: Bool)
    /// Also accompanies a promise that is slow to transmit.
    case preVoteGranted
    /// Promise to answer no lower ballot.
    case prepare(Membership, polite: Bool)
    /// The promise is durable; the digest covers what the member holds at this moment.
    case promised(PartitionDigest, Found<Register>)
    /// Follows a promise: the last leader that the member followed, and its change log if the member was that leader.
    case predecessor(Ballot, ChangeHistory?)

    // Messages from a leader to members, and their answers.
    /// Store this new record.
    case accept(Key, Record)
    /// Store this register; answered as a record is.
    case register(Register)
    /// The record with this sequence number of the header's ballot is durable.
    case accepted(sequence: UInt64)
    /// Like an `accept` for each of these sequence numbers, whose records your register lists. With `mayWait`, no
    /// client waits for them, so they may share a later sync.
    case apply(Range<UInt64>, mayWait: Bool)
    /// Like an `accepted` for each of these sequence numbers.
    case applied(Range<UInt64>)
    /// Store this chosen record under the version that it has.
    case copy(Key, Record)
    case copied(Key, Version)
    /// Store these chosen records under the versions that they have.
    case copyAll(round: UInt64, [KeyRecord])
    /// Every record of that round is durable, or a newer one of its key.
    case copiedAll(round: UInt64)
    /// Do you still accept my ballot? Also serves as the leader's heartbeat.
    case confirm(round: UInt64)
    case confirmed(round: UInt64)
    /// Like `confirm`, and: do you hold the same versions? A member that does not responds with `confirmed`.
    case verify(round: UInt64, VersionClaim)
    case verified(round: UInt64)
    /// What do you hold of this key?
    case query(round: UInt64, Key)
    case known(round: UInt64, Key, Record?)
    /// What is your digest now?
    case digest(round: UInt64)
    case digested(round: UInt64, PartitionDigest)
    /// Which versions do you hold in these buckets (bit i is bucket i) after this key?
    case walk(round: UInt64, buckets: UInt64, after: Key?)
    case walked(round: UInt64, WalkPage)
    /// What do you hold of the keys that you changed last in these buckets, and of `keys`? With `asPromised`: what did
    /// you hold when you promised the header's ballot?
    case recentVersions(round: UInt64, buckets: UInt64, asPromised: Bool, keys: [Key])
    /// The versions asked for; `nil` when the member can't tell them any more.
    case recentVersionsFound(round: UInt64, RecentVersions?)
    /// Do you hold exactly this tombstone?
    case tombstone(Key, Version)
    case tombstoneHeld(Key, Version, holds: Bool)
    /// All members hold exactly this tombstone: forget it.
    case purge(Key, Version)

    // Hints that safety does not depend on.
    /// Sent by the preferred leader when it is in sync: hand over to me when it suits you.
    case wishToLead
    /// Sent by a leader that stopped proposing: ask for pre-votes politely, now.
    case handOver
    /// Sent by a leader that stepped down.
    case resigned
    /// Here is a newer membership than yours.
    case install(Membership)
    /// Your message was rejected: this is what I know.
    case rejected(Rejection)
}

extension Message {
    /// The key that the message is about; `nil` when it is about none, or about several.
    public var key: Key? {
        switch self {
        case .accept(let key, _), .copy(let key, _), .copied(let key, _), .query(_, let key), .known(_, let key, _),
            .tombstone(let key, _), .tombstoneHeld(let key, _, _), .purge(let key, _):
            key
        default: nil
        }
    }

    /// The partition's membership, if the message carries one.
    public var membership: Membership? {
        switch self {
        case .preVote(let membership, _), .prepare(let membership, _), .install(let membership): membership
        default: nil
        }
    }
}

/// Why a message was rejected, and what the rejecting member knows.
public struct Rejection: Hashable, Sendable {
    public enum Reason: UInt8, Hashable, Sendable {
        /// The member has promised a higher ballot.
        case ballot
        /// The sender's membership differs from this member's.
        case membership
        /// The sender's purge epoch is too low.
        case purgeEpoch
        /// The member knows a live leader.
        case leaderAlive
        /// The member's records are corrupt where a walk asked for them, so it abstains.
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

/// One page of a walk, in ascending order of key. The walk continues after `next`; `nil` when it is over.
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
    /// The page covers every key up to and including this one.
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

    /// Moves the message out, which unlike a copy needs no reference counting. What remains must not be sent.
    public mutating func takeMessage() -> Message { exchange(&message, with: .preVoteGranted) }

    /// See `takeMessage`.
    public mutating func take() -> Outgoing { Outgoing(to: to, header: header, message: takeMessage()) }
}
