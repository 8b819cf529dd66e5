public import KVProtocols

/// What a follower states about itself when it forwards a get. With it, the leader needs no confirmation round.
public struct ReadConfirmation: Hashable, Sendable {
    public var epoch: UInt64
    /// The follower's durable promise.
    public var ballot: Ballot
    /// The sum of the key's digest bucket: see `VersionClaim.buckets`.
    public var bucket: UInt64
    /// A checksum of the key's version; 0 if the key has no record.
    public var version: UInt64

    public init(epoch: UInt64, ballot: Ballot, bucket: UInt64, version: UInt64) {
        self.epoch = epoch
        self.ballot = ballot
        self.bucket = bucket
        self.version = version
    }
}

/// Rules 4 and 14 for a get that arrived at a follower. The follower's state after that arrival is as good as its
/// response to a `verify`. These methods change no state. They are `mutating` to avoid a copy of the machine.
extension PartitionMachine {
    /// This follower's confirmation for a get that it forwards now; `nil` if the leader could not use one.
    package mutating func confirmRead(of key: Key, to leader: NodeID, store: some ReplicaStore) -> ReadConfirmation? {
        guard replica.state.promised.node == leader, store.isStateDurable, replica.completesReadQuorum(leader) else {
            return nil
        }
        let version: LookupResult<Version> = store.version(of: key)
        return version.isDefinite ? replica.confirmation(of: key, version.value, store: store) : nil
    }

    /// The outcome of a get that `follower` has confirmed; `nil` if it has to run as an ordinary operation.
    package mutating func read(
        _ key: Key, confirmedBy follower: NodeID, _ confirmation: ReadConfirmation, wallMilliseconds: UInt64,
        store: some ReplicaStore
    ) -> Outcome? {
        guard leadership?.hasCommittedRecord(of: key) == true, replica.completesReadQuorum(follower) else { return nil }
        let found: LookupResult<Record> = store.record(of: key)
        guard found.isDefinite, confirmation == replica.confirmation(of: key, found.value?.version, store: store) else {
            return nil
        }
        guard let record = found.value, !record.isTombstone else { return .absent }
        // An expired key needs a tombstone first.
        return record.isLive(at: wallMilliseconds) ? .value(record) : nil
    }
}

extension ReplicaState {
    /// Whether this replica is intact, and is a read quorum together with the peer.
    fileprivate mutating func completesReadQuorum(_ peer: NodeID) -> Bool {
        guard isMember, !integrity.isQuarantined, let index = electorate.index(of: peer) else { return false }
        return electorate.isReadQuorum(ownBit | Electorate.bit(at: index))
    }

    /// A leader's ballot is always its own promise, so a leader and its follower compute equal values.
    fileprivate mutating func confirmation(of key: Key, _ version: Version?, store: some ReplicaStore)
        -> ReadConfirmation
    {
        ReadConfirmation(
            epoch: state.membership.epoch, ballot: state.promised,
            bucket: store.sum(ofBucket: PartitionDigest.bucket(of: key)),
            version: version.map { PartitionDigest.hash(key, $0, seed: store.digestSeed) } ?? 0)
    }
}

extension Leadership {
    /// Whether the store has the key's newest record, and that record is chosen.
    fileprivate mutating func hasCommittedRecord(of key: Key) -> Bool {
        plannedStepDown == nil && isKnown(key) && !isLocked(key) && !proposals.isInFlight(key)
    }
}
