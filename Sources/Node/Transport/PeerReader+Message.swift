internal import KVPeers
internal import KVProtocols
internal import KVReplication

/// Decodes the layouts in `PeerSink+Message.swift` and `PeerSink+Request.swift`.
extension PeerReader {
    /// Reads the next message; `nil` if it was skipped because its record does not match its checksum and key.
    mutating func message() throws(PeerCodecError) -> PeerMessage? {
        let raw = try number(UInt8.self)
        let hasSameHeader = raw & PeerTag.sameHeaderFlag != 0
        guard let tag = PeerTag(rawValue: raw & ~PeerTag.sameHeaderFlag) else { throw .unknownTag(.message, raw) }
        switch tag {
        case _ where hasSameHeader: break
        case .requestBackupPass, .requestBackupStatus: return try request(tag)
        case .replyBackupWithCut, .replyBackupStatus: return try reply(tag)
        case .requestBackup, .requestVersionFloor, .requestTrimmedList: return try request(tag)
        case .replyBackup, .replyTrimmedList: return try reply(tag)
        case .requestHold, .requestRelease: return try request(tag)
        case .replyHeld, .replyReleased: return try reply(tag)
        case .requestSaveCursor, .requestCursor, .requestApplication: return try request(tag)
        case .requestConfirmScans, .requestConfirmedGet: return try request(tag)
        case .replyScansConfirmed: return try reply(tag)
        case .replyCursor, .replyApplication: return try reply(tag)
        case .requestOperation, .requestList, .requestReplica, .requestWatch, .requestDetour: return try request(tag)
        case .replyOutcome, .replyList, .replyReplica, .replyChanges, .replyChangesWithTransactions:
            return try reply(tag)
        case .timeQuery: return .time(try timeQuery())
        case .timeReading: return .time(try timeReading())
        case .journalQuery: return .journal(.query)
        case .journalLastKnownMark: return .journal(.lastKnownMark(try flag() ? try journalMark() : nil))
        case .journalReached: return .journal(.reached(try journalMark()))
        default: break
        }
        let context = try context(hasSameHeader: hasSameHeader)
        guard let message = try machineMessage(tag) else { return nil }
        return .machine(context.partition, context.header, message)
    }

    /// Reads the partition and header of a replication message, or reuses those of the previous one if `hasSameHeader`.
    @inline(__always)
    private mutating func context(hasSameHeader: Bool) throws(PeerCodecError) -> PeerContext {
        if hasSameHeader {
            guard let context else { throw .malformed(.message) }
            return context
        }
        let part = try take(PeerContext.length)
        let header = Header(
            epoch: part.number(at: 2, UInt64.self), ballot: part.ballot(at: 10),
            purgeEpoch: part.number(at: 22, UInt64.self))
        let context = PeerContext(partition: PartitionID(part.number(at: 0, UInt16.self)), header: header)
        setContext(context)
        return context
    }

    /// Reads a replication message, which passes between a partition's state machines. Returns `nil` if it contains a
    /// corrupt record, except for a `predecessor` message, which only loses its history.
    @inline(__always)
    private mutating func machineMessage(_ tag: PeerTag) throws(PeerCodecError) -> Message? {
        switch tag {
        case .accept:
            let key = try key()
            let record = try record()
            return record.isIntact(for: key) ? .accept(key, record) : nil
        case .accepted: return .accepted(sequence: try number(UInt64.self))
        case .apply: return .apply(try sequences(), mayWait: try flag())
        case .applied: return .applied(try sequences())
        case .confirm: return .confirm(round: try number(UInt64.self))
        case .confirmed: return .confirmed(round: try number(UInt64.self))
        case .verify:
            let (round, keys) = (try number(UInt64.self), try keys())
            guard keys.count <= VersionClaim.maximumKeys else { throw .malformed(.message) }
            return .verify(
                round: round,
                VersionClaim(keys: keys, buckets: try number(UInt64.self), versions: try number(UInt64.self)))
        case .verified: return .verified(round: try number(UInt64.self))
        case .copy:
            let key = try key()
            let record = try record()
            return record.isIntact(for: key) ? .copy(key, record) : nil
        case .copied: return .copied(try key(), try version())
        case .copyAll:
            let round = try number(UInt64.self)
            let records = try records()
            return records.allSatisfy { $0.record.isIntact(for: $0.key) } ? .copyAll(round: round, records) : nil
        case .copiedAll: return .copiedAll(round: try number(UInt64.self))
        case .query: return .query(round: try number(UInt64.self), try key())
        case .queryResult:
            let round = try number(UInt64.self)
            let key = try key()
            guard try flag() else { return .queryResult(round: round, key, nil) }
            let record = try record()
            return record.isIntact(for: key) ? .queryResult(round: round, key, record) : nil
        case .register: return try register().map { .register($0) }
        case .promisedRegister:
            let digest = try digest()
            guard try flag() else { return .promised(digest, .corrupt) }
            return try register().map { .promised(digest, .found($0)) }
        default: return try infrequentMessage(tag)
        }
    }

    private mutating func infrequentMessage(_ tag: PeerTag) throws(PeerCodecError) -> Message {
        switch tag {
        case .preVote:
            let isForced = try flag()
            return .preVote(try membership(), isForced: isForced)
        case .preVoteGranted: return .preVoteGranted
        case .prepare:
            let isForced = try flag()
            return .prepare(try membership(), isForced: isForced)
        case .promised: return .promised(try digest(), .absent)
        case .digest: return .digest(round: try number(UInt64.self))
        case .digested: return .digested(round: try number(UInt64.self), try digest())
        case .walk:
            return .walk(
                round: try number(UInt64.self), buckets: try number(UInt64.self), after: try optionalKey())
        case .walked: return .walked(round: try number(UInt64.self), try walkPage())
        case .recentVersions:
            return .recentVersions(
                round: try number(UInt64.self), buckets: try number(UInt64.self), asOfPromise: try flag(),
                keys: try keys())
        case .recentVersionsFound:
            return .recentVersionsFound(round: try number(UInt64.self), try flag() ? try recentVersions() : nil)
        case .tombstone: return .tombstone(try key(), try version())
        case .tombstoneHeld: return .tombstoneHeld(try key(), try version(), holds: try flag())
        case .purge: return .purge(try key(), try version())
        case .predecessor: return .predecessor(try ballot(), try history())
        case .requestConfirmedGet, .requestConfirmScans, .replyScansConfirmed, .requestSaveCursor, .requestCursor,
            .replyCursor,
            .requestApplication, .replyApplication:
            throw .unknownTag(.message, tag.rawValue)
        case .leadershipRequest: return .leadershipRequest
        case .handOver: return .handOver
        case .resigned: return .resigned
        case .install: return .install(try membership())
        case .preVoteWithQuorums:
            let isForced = try flag()
            return .preVote(try membershipWithQuorums(), isForced: isForced)
        case .prepareWithQuorums:
            let isForced = try flag()
            return .prepare(try membershipWithQuorums(), isForced: isForced)
        case .installWithQuorums: return .install(try membershipWithQuorums())
        case .rejected: return .rejected(try rejection())
        case .accept, .accepted, .confirm, .confirmed, .verify, .verified, .copy, .copied, .copyAll, .copiedAll, .query,
            .queryResult, .apply, .applied,
            .journalQuery, .journalLastKnownMark, .journalReached, .timeQuery, .timeReading,
            .requestBackup, .replyBackup, .requestVersionFloor,
            .requestBackupPass, .replyBackupWithCut, .requestBackupStatus, .replyBackupStatus,
            .requestHold, .replyHeld, .requestRelease, .replyReleased,
            .register, .promisedRegister, .requestOperation, .requestList, .requestReplica, .requestWatch,
            .requestDetour, .replyOutcome, .replyList, .requestTrimmedList, .replyTrimmedList,
            .replyReplica, .replyChanges, .replyChangesWithTransactions:
            throw .unknownTag(.message, tag.rawValue)
        }
    }

    private mutating func sequences() throws(PeerCodecError) -> Range<UInt64> {
        let (first, end): (UInt64, UInt64) = (try number(UInt64.self), try number(UInt64.self))
        guard first < end else { throw .malformed(.message) }
        return first..<end
    }

    /// Reads a transaction record. Returns `nil` if one of its writes does not match its checksum.
    private mutating func register() throws(PeerCodecError) -> Register? {
        var register = Register(version: try version(), entries: [])
        var isIntact = true
        let entryCount: Int = try readCount(minimumBytesEach: 8)
        register.entries.reserveCapacity(min(entryCount, 1_024))
        for _ in 0..<entryCount {
            var expected: [Register.Expectation] = []
            let keyCount: Int = try readCount(minimumBytesEach: 4)
            expected.reserveCapacity(keyCount)
            for _ in 0..<keyCount {
                expected.append(Register.Expectation(key: try key(), version: try version()))
            }
            let writes = try records()
            isIntact = isIntact && writes.allSatisfy { $0.record.isIntact(for: $0.key) }
            register.entries.append(Register.Entry(expected: expected, writes: writes))
        }
        return isIntact ? register : nil
    }

    private mutating func walkPage() throws(PeerCodecError) -> WalkPage {
        let count = try readCount(minimumBytesEach: 4)
        var entries: [WalkPage.Entry] = []
        entries.reserveCapacity(count)
        for _ in 0..<count { entries.append(WalkPage.Entry(key: try key(), version: try version())) }
        return WalkPage(entries: entries, next: try optionalKey())
    }

    private mutating func keys() throws(PeerCodecError) -> [Key] {
        let count = try readCount(minimumBytesEach: 2)
        var keys: [Key] = []
        keys.reserveCapacity(count)
        for _ in 0..<count { keys.append(try key()) }
        return keys
    }

    private mutating func recentVersions() throws(PeerCodecError) -> RecentVersions {
        let digest = try digest()
        let count = try readCount(minimumBytesEach: 3)
        var entries: [RecentVersions.Entry] = []
        entries.reserveCapacity(count)
        for _ in 0..<count {
            entries.append(RecentVersions.Entry(key: try key(), version: try optionalVersion()))
        }
        return RecentVersions(digest: digest, entries: entries)
    }

    private mutating func rejection() throws(PeerCodecError) -> Rejection {
        let part = try take(29)
        guard let reason = Rejection.Reason(rawValue: part[0]) else { throw .unknownTag(.rejection, part[0]) }
        return Rejection(
            reason: reason, promised: part.ballot(at: 1), epoch: part.number(at: 13, UInt64.self),
            purgeEpoch: part.number(at: 21, UInt64.self))
    }
}
