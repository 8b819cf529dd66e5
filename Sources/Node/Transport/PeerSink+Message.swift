internal import KVPeers
internal import KVProtocols
internal import KVReplication

/// The layout of messages between partition state machines: tag u8, partition u16, epoch u64, ballot (u64, u32), purge
/// epoch u64, then the fields of the case. With `PeerTag.isRepeated` in the tag, the fields from partition to purge
/// epoch are omitted, and equal those of the previous state machine message in the frame. Counts are u32; an optional
/// is a flag byte, followed by its content if there is any.
///
/// Keys and versions are encoded as a delta from the previous key or version in the frame. A varint has seven bits per
/// byte, lowest first.
///
///     key      varint: the number of bytes shared with the previous key; varint: the number of remaining bytes, which
///              follow. Both are 0 for no key.
///     version  `PeerVersionTag`; the ballot, unless it is unchanged; varint: the sequence, or its distance from the
///              previous one in zigzag encoding (doubled, minus one if the sequence is lower). For the first version,
///              the previous one is the header's ballot with sequence 0.
///     record   `PeerRecordFlag`; checksum u32; version; expiry u64, if any; varint: the value's length, unless it is a
///              tombstone
extension PeerSink {
    @inline(__always)
    mutating func put(_ message: PeerMessage) {
        switch message {
        case .machine(let partition, let header, let message): put(partition, header, message)
        case .request(let id, let request): put(id, request)
        case .reply(let id, let reply): put(id, reply)
        case .journal(let message): put(journal: message)
        }
    }

    @inline(__always)
    private mutating func start(_ tag: PeerTag, _ partition: PartitionID, _ header: Header) {
        start(tag, PeerContext(partition: partition, header: header))
    }

    mutating func put(_ partition: PartitionID, _ header: Header, _ message: Message) {
        switch message {
        case .accept(let key, let record):
            start(.accept, partition, header)
            put(key)
            put(record)
        case .accepted(let sequence):
            start(.accepted, partition, header)
            put(sequence)
        case .apply(let sequences, let mayWait):
            start(.apply, partition, header)
            put(sequences.lowerBound)
            put(sequences.upperBound)
            put(mayWait)
        case .applied(let sequences):
            start(.applied, partition, header)
            put(sequences.lowerBound)
            put(sequences.upperBound)
        case .confirm(let round):
            start(.confirm, partition, header)
            put(round)
        case .confirmed(let round):
            start(.confirmed, partition, header)
            put(round)
        case .verify(let round, let claim):
            start(.verify, partition, header)
            put(round)
            put(count: claim.keys.count)
            for key in claim.keys { put(key) }
            put(claim.buckets)
            put(claim.versions)
        case .verified(let round):
            start(.verified, partition, header)
            put(round)
        case .copy(let key, let record):
            start(.copy, partition, header)
            put(key)
            put(record)
        case .copied(let key, let version):
            start(.copied, partition, header)
            put(key)
            put(version)
        case .copyAll(let round, let records):
            start(.copyAll, partition, header)
            put(round)
            put(records)
        case .copiedAll(let round):
            start(.copiedAll, partition, header)
            put(round)
        case .query(let round, let key):
            start(.query, partition, header)
            put(round)
            put(key)
        case .known(let round, let key, let record):
            start(.known, partition, header)
            put(round)
            put(key)
            put(record != nil)
            if let record { put(record) }
        default: putRare(partition, header, message)
        }
    }

    private mutating func putRare(_ partition: PartitionID, _ header: Header, _ message: Message) {
        switch message {
        case .accept, .accepted, .confirm, .confirmed, .verify, .verified, .copy, .copied, .copyAll, .copiedAll, .query,
            .known, .apply, .applied:
            break
        case .preVote(let membership, let isForced):
            start(membership.isSized ? .preVoteSized : .preVote, partition, header)
            put(isForced)
            put(membership)
        case .preVoteGranted: start(.preVoteGranted, partition, header)
        case .prepare(let membership, let isForced):
            start(membership.isSized ? .prepareSized : .prepare, partition, header)
            put(isForced)
            put(membership)
        case .promised(let digest, .absent):
            start(.promised, partition, header)
            put(digest)
        case .promised(let digest, let register):
            start(.promisedRegister, partition, header)
            put(digest)
            put(register.value != nil)
            if let register = register.value { put(register) }
        case .register(let register):
            start(.register, partition, header)
            put(register)
        case .digest(let round):
            start(.digest, partition, header)
            put(round)
        case .digested(let round, let digest):
            start(.digested, partition, header)
            put(round)
            put(digest)
        case .walk(let round, let buckets, let after):
            start(.walk, partition, header)
            put(round)
            put(buckets)
            put(after)
        case .walked(let round, let page):
            start(.walked, partition, header)
            put(round)
            put(page)
        case .recentVersions(let round, let buckets, let asPromised, let keys):
            start(.recentVersions, partition, header)
            put(round)
            put(buckets)
            put(asPromised)
            put(count: keys.count)
            for key in keys { put(key) }
        case .recentVersionsFound(let round, let versions):
            start(.recentVersionsFound, partition, header)
            put(round)
            put(versions != nil)
            if let versions { put(versions) }
        case .tombstone(let key, let version):
            start(.tombstone, partition, header)
            put(key)
            put(version)
        case .tombstoneHeld(let key, let version, let holds):
            start(.tombstoneHeld, partition, header)
            put(key)
            put(version)
            put(holds)
        case .purge(let key, let version):
            start(.purge, partition, header)
            put(key)
            put(version)
        case .predecessor(let followed, let history):
            start(.predecessor, partition, header)
            put(followed)
            put(history: history)
        case .wishToLead: start(.wishToLead, partition, header)
        case .handOver: start(.handOver, partition, header)
        case .resigned: start(.resigned, partition, header)
        case .install(let membership):
            start(membership.isSized ? .installSized : .install, partition, header)
            put(membership)
        case .rejected(let rejection):
            start(.rejected, partition, header)
            put(rejection)
        }
    }
}

extension PeerSink {
    @inline(__always)
    mutating func put(_ flag: Bool) { put(flag ? 1 as UInt8 : 0) }

    @inline(__always)
    mutating func put(count: Int) { put(UInt32(count)) }

    @inline(__always)
    mutating func put(_ ballot: Ballot) {
        put(ballot.counter)
        put(ballot.node.rawValue)
    }

    @inline(__always)
    mutating func put(_ key: Key?) { put(key ?? Key(unchecked: [])) }

    @inline(__always)
    mutating func put(_ record: Record) {
        put(RecordHeader(record))
        if let value = record.value { put(value) }
    }

    mutating func put(_ records: [KeyRecord]) {
        put(count: records.count)
        for entry in records {
            put(entry.key)
            put(entry.record)
        }
    }

    private mutating func put(_ register: Register) {
        put(register.version)
        put(count: register.entries.count)
        for entry in register.entries {
            put(count: entry.expected.count)
            for expectation in entry.expected {
                put(expectation.key)
                put(expectation.version)
            }
            put(entry.writes)
        }
    }

    /// Writes a membership, followed by its quorum sizes if it has any. A message with quorum sizes has a separate tag.
    mutating func put(_ membership: Membership) {
        put(membership.epoch)
        put(membership.members)
        put(membership.previous != nil)
        if let previous = membership.previous { put(previous) }
        put(count: membership.joined.count)
        for joined in membership.joined {
            put(joined.node.rawValue)
            put(joined.epoch)
        }
        guard membership.isSized else { return }
        for quorum in [membership.quorum, membership.previousQuorum] {
            put(UInt8(clamping: quorum?.write ?? 0))
            put(UInt8(clamping: quorum?.read ?? 0))
        }
    }

    private mutating func put(_ nodes: [NodeID]) {
        put(count: nodes.count)
        for node in nodes { put(node.rawValue) }
    }

    mutating func put(_ digest: PartitionDigest) {
        for bucket in digest.buckets { put(bucket) }
    }

    private mutating func put(_ page: WalkPage) {
        put(count: page.entries.count)
        for entry in page.entries {
            put(entry.key)
            put(entry.version)
        }
        put(page.next)
    }

    private mutating func put(_ versions: RecentVersions) {
        put(versions.digest)
        put(count: versions.entries.count)
        for entry in versions.entries {
            put(entry.key)
            put(entry.version)
        }
    }

    private mutating func put(_ rejection: Rejection) {
        put(rejection.reason.rawValue)
        put(rejection.promised)
        put(rejection.epoch)
        put(rejection.purgeEpoch)
    }
}
