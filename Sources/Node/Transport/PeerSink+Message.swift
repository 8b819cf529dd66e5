internal import KVPeers
internal import KVProtocols
internal import KVReplication

/// A noncopyable view of a message in an array, like `OperationInPlace`. It has the memory layout of its one field.
private struct MessageInPlace: ~Copyable {
    let message: PeerMessage
}

/// The layout of replication messages, which partition state machines exchange: tag u8, partition u16, epoch u64,
/// ballot (u64, u32), purge epoch u64, then the fields of the `Message` case. With `PeerTag.sameHeaderFlag` in the tag,
/// the fields from partition to purge epoch are omitted, and equal those of the previous replication message in the
/// frame. Counts are u32; an optional is a flag byte, followed by its content if there is any.
///
/// Keys and versions are encoded as a delta from the previous key or version in the frame. A varint has seven bits per
/// byte, lowest first.
///
///     key      varint: the number of bytes shared with the previous key; varint: the number of remaining bytes, which
///              follow. Both are 0 for no key.
///     version  `PeerVersionTag`; then either the ballot and the sequence (varint) or, if the ballot is unchanged,
///              the difference d from the previous sequence (zigzag varint: 2d, or -2d - 1 if d is negative). Each
///              header that is not omitted resets the previous version to the header's ballot with sequence 0.
///     record   `PeerRecordFlag`; checksum u32; version; expiry u64, if any; then, unless it is a tombstone, the
///              value's length (varint) and the value
extension PeerSink {
    @inline(__always)
    mutating func put(_ message: PeerMessage) {
        switch message {
        case .machine(let partition, let header, let message): put(partition, header, message)
        case .request(let id, let request): put(id, request)
        case .reply(let id, let reply): put(id, reply)
        case .journal(let message): put(journal: message)
        case .time(let message): put(time: message)
        }
    }

    /// Writes one of the messages without copying it, which would cost as much as encoding it.
    @inline(__always)
    mutating func put(_ messages: [PeerMessage], at index: Int) {
        precondition(messages.indices.contains(index), "no message at \(index)")
        messages.withUnsafeBufferPointer { buffer in
            guard let start = UnsafeRawPointer(buffer.baseAddress)?.assumingMemoryBound(to: MessageInPlace.self)
            else { return }
            put(inPlace: start[index])
        }
    }

    /// It is not inlined, because the compiler would then copy the borrowed message.
    @inline(never)
    private mutating func put(inPlace item: borrowing MessageInPlace) { put(item.message) }

    @inline(__always)
    private mutating func putHeader(_ tag: PeerTag, _ partition: PartitionID, _ header: Header) {
        putHeader(tag, PeerContext(partition: partition, header: header))
    }

    mutating func put(_ partition: PartitionID, _ header: Header, _ message: Message) {
        switch message {
        case .accept(let key, let record):
            putHeader(.accept, partition, header)
            put(key)
            put(record)
        case .accepted(let sequence):
            putHeader(.accepted, partition, header)
            put(sequence)
        case .apply(let sequences, let mayWait):
            putHeader(.apply, partition, header)
            put(sequences.lowerBound)
            put(sequences.upperBound)
            put(mayWait)
        case .applied(let sequences):
            putHeader(.applied, partition, header)
            put(sequences.lowerBound)
            put(sequences.upperBound)
        case .confirm(let round):
            putHeader(.confirm, partition, header)
            put(round)
        case .confirmed(let round):
            putHeader(.confirmed, partition, header)
            put(round)
        case .verify(let round, let claim):
            putHeader(.verify, partition, header)
            put(round)
            put(count: claim.keys.count)
            for key in claim.keys { put(key) }
            put(claim.buckets)
            put(claim.versions)
        case .verified(let round):
            putHeader(.verified, partition, header)
            put(round)
        case .copy(let key, let record):
            putHeader(.copy, partition, header)
            put(key)
            put(record)
        case .copied(let key, let version):
            putHeader(.copied, partition, header)
            put(key)
            put(version)
        case .copyAll(let round, let records):
            putHeader(.copyAll, partition, header)
            put(round)
            put(records)
        case .copiedAll(let round):
            putHeader(.copiedAll, partition, header)
            put(round)
        case .query(let round, let key):
            putHeader(.query, partition, header)
            put(round)
            put(key)
        case .queryResult(let round, let key, let record):
            putHeader(.queryResult, partition, header)
            put(round)
            put(key)
            put(record != nil)
            if let record { put(record) }
        default: putInfrequent(partition, header, message)
        }
    }

    /// Writes the messages that `put(_:_:_:)` does not write itself.
    private mutating func putInfrequent(_ partition: PartitionID, _ header: Header, _ message: Message) {
        switch message {
        case .accept, .accepted, .confirm, .confirmed, .verify, .verified, .copy, .copied, .copyAll, .copiedAll, .query,
            .queryResult, .apply, .applied:
            break
        case .preVote(let membership, let isForced):
            putHeader(membership.isSized ? .preVoteWithQuorums : .preVote, partition, header)
            put(isForced)
            put(membership)
        case .preVoteGranted: putHeader(.preVoteGranted, partition, header)
        case .prepare(let membership, let isForced):
            putHeader(membership.isSized ? .prepareWithQuorums : .prepare, partition, header)
            put(isForced)
            put(membership)
        case .promised(let digest, .absent):
            putHeader(.promised, partition, header)
            put(digest)
        case .promised(let digest, let register):
            putHeader(.promisedRegister, partition, header)
            put(digest)
            put(register.value != nil)
            if let register = register.value { put(register) }
        case .register(let register):
            putHeader(.register, partition, header)
            put(register)
        case .digest(let round):
            putHeader(.digest, partition, header)
            put(round)
        case .digested(let round, let digest):
            putHeader(.digested, partition, header)
            put(round)
            put(digest)
        case .walk(let round, let buckets, let after):
            putHeader(.walk, partition, header)
            put(round)
            put(buckets)
            put(after)
        case .walked(let round, let page):
            putHeader(.walked, partition, header)
            put(round)
            put(page)
        case .recentVersions(let round, let buckets, let asOfPromise, let keys):
            putHeader(.recentVersions, partition, header)
            put(round)
            put(buckets)
            put(asOfPromise)
            put(count: keys.count)
            for key in keys { put(key) }
        case .recentVersionsFound(let round, let versions):
            putHeader(.recentVersionsFound, partition, header)
            put(round)
            put(versions != nil)
            if let versions { put(versions) }
        case .tombstone(let key, let version):
            putHeader(.tombstone, partition, header)
            put(key)
            put(version)
        case .tombstoneHeld(let key, let version, let holds):
            putHeader(.tombstoneHeld, partition, header)
            put(key)
            put(version)
            put(holds)
        case .purge(let key, let version):
            putHeader(.purge, partition, header)
            put(key)
            put(version)
        case .predecessor(let lastLeaderBallot, let history):
            putHeader(.predecessor, partition, header)
            put(lastLeaderBallot)
            put(history: history)
        case .leadershipRequest: putHeader(.leadershipRequest, partition, header)
        case .handOver: putHeader(.handOver, partition, header)
        case .resigned: putHeader(.resigned, partition, header)
        case .install(let membership):
            putHeader(membership.isSized ? .installWithQuorums : .install, partition, header)
            put(membership)
        case .rejected(let rejection):
            putHeader(.rejected, partition, header)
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
    mutating func put(_ key: Key?) { if let key { put(key) } else { put(0 as UInt16) } }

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

    /// Writes a membership, followed by its quorum sizes if it has any (`isSized`). Only the message's tag, such as
    /// `prepareWithQuorums` instead of `prepare`, tells the reader whether the sizes follow.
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
