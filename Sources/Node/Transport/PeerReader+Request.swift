internal import KVPeers
internal import KVProtocols
internal import KVReplication

extension PeerReader {
    mutating func request(_ tag: PeerTag) throws(PeerCodecError) -> PeerMessage {
        let id = try number(UInt64.self)
        switch tag {
        case .requestOperation, .requestDetour:
            let partition = PartitionID(try number(UInt16.self))
            let timeout = try number(UInt32.self)
            let operation = try operation()
            return .request(
                id: id,
                tag == .requestDetour
                    ? .detour(partition, operation, timeoutMilliseconds: timeout)
                    : .operation(partition, operation, timeoutMilliseconds: timeout))
        case .requestConfirmedGet:
            let (partition, timeout, key) = (PartitionID(try number(UInt16.self)), try number(UInt32.self), try key())
            let confirmation = ReadConfirmation(
                epoch: try number(UInt64.self), ballot: try ballot(), bucket: try number(UInt64.self),
                version: try number(UInt64.self))
            return .request(id: id, .confirmedGet(partition, key, confirmation, timeoutMilliseconds: timeout))
        case .requestList, .requestTrimmedList:
            let partitions = try partitions()
            let prefix = try bytes(try readCount(minimumBytesEach: 1))
            let after = try optionalKey()
            let (limit, values) = (try number(UInt32.self), try flag())
            let trimming: ListTrimming = tag == .requestList ? ListTrimming() : try trimming()
            return .request(
                id: id, .list(partitions, prefix: prefix, after: after, limit: limit, values: values, trimming))
        case .requestHold:
            return .request(id: id, .hold(try partitions(), limit: try number(UInt32.self), try holdSubject()))
        case .requestRelease: return .request(id: id, .release(try holdRelease()))
        case .requestBackup, .requestBackupPass:
            let partition = PartitionID(try number(UInt16.self))
            return .request(id: id, .backup(partition, try backupRequest(hasPass: tag == .requestBackupPass)))
        case .requestBackupStatus: return .request(id: id, .backupStatus(try backupID(), ends: try flag()))
        case .requestConfirmScans:
            return .request(
                id: id, .confirmScans(try scanClaims(), prefix: try bytes(try readCount(minimumBytesEach: 1))))
        case .requestVersionFloor:
            return .request(id: id, .versionFloor(PartitionID(try number(UInt16.self)), try number(UInt64.self)))
        case .requestApplication:
            let (partition, mayRelay) = (PartitionID(try number(UInt16.self)), try flag())
            return .request(
                id: id, .application(partition, try bytes(try readCount(minimumBytesEach: 1)), mayRelay: mayRelay))
        case .requestSaveCursor:
            return .request(
                id: id, .saveCursor(checkpoint: try number(UInt64.self), try bytes(try readCount(minimumBytesEach: 1))))
        case .requestCursor: return .request(id: id, .cursor(checkpoint: try number(UInt64.self)))
        case .requestReplica:
            let partition = PartitionID(try number(UInt16.self))
            return .request(id: id, .replica(partition, try key()))
        case .requestWatch:
            let partitions = try watchedPartitions()
            let prefix = try bytes(try readCount(minimumBytesEach: 1))
            let values = try flag()
            return .request(
                id: id,
                .watch(partitions, prefix: prefix, values: values, waitMilliseconds: try number(UInt32.self)))
        default: throw .unknownTag(.message, tag.rawValue)
        }
    }

    mutating func reply(_ tag: PeerTag) throws(PeerCodecError) -> PeerMessage {
        let id = try number(UInt64.self)
        switch tag {
        case .replyOutcome: return .reply(id: id, .outcome(try outcome()))
        case .replyList, .replyTrimmedList: return .reply(id: id, try list(isTrimmed: tag == .replyTrimmedList))
        case .replyHeld: return .reply(id: id, .held(id: try number(UInt64.self), try heldPartitions()))
        case .replyReleased: return .reply(id: id, .released(try holdResult()))
        case .replyBackup, .replyBackupWithCut:
            return .reply(id: id, .backup(try backupReply(hasCut: tag == .replyBackupWithCut)))
        case .replyBackupStatus: return .reply(id: id, .backupStatus(urgent: try partitions()))
        case .replyScansConfirmed: return .reply(id: id, .scansConfirmed(try partitions()))
        case .replyApplication: return .reply(id: id, .application(try bytes(try readCount(minimumBytesEach: 1))))
        case .replyCursor: return .reply(id: id, .cursor(try bytes(try readCount(minimumBytesEach: 1))))
        case .replyReplica: return .reply(id: id, .replica(try replicaResponse()))
        case .replyChanges: return .reply(id: id, try changes(hasTransactions: false))
        case .replyChangesWithTransactions: return .reply(id: id, try changes(hasTransactions: true))
        default: throw .unknownTag(.message, tag.rawValue)
        }
    }

    /// Reads a page of a listing. The records are not verified, because a listing may omit their values, which the
    /// checksums cover.
    mutating func list(isTrimmed: Bool) throws(PeerCodecError) -> PeerReply {
        let resumeAfter = try optionalKey()
        let unavailable = try partitions()
        let entries: [KeyRecord] = try records()
        var trimmed = TrimmedParts()
        if isTrimmed {
            trimmed.keyCount = Int(try number(UInt32.self))
            for _ in 0..<(try readCount(minimumBytesEach: 4)) {
                trimmed.valueSizes.append(Int(try number(UInt32.self)))
            }
            guard trimmed.valueSizes.isEmpty || trimmed.valueSizes.count == entries.count else {
                throw .malformed(.message)
            }
        }
        return .list(entries, resumeAfter: resumeAfter, unavailable: unavailable, trimmed)
    }

    mutating func trimming() throws(PeerCodecError) -> ListTrimming {
        var trimming = ListTrimming()
        trimming.delimiter = try bytes(try readCount(minimumBytesEach: 1))
        trimming.end = try optionalKey()
        trimming.valueBytes = try flag() ? Int(try number(UInt32.self)) : nil
        trimming.countsOnly = try flag()
        return trimming
    }

    /// Reads the reply to a watch poll.
    /// - Parameter hasTransactions: whether each change is followed by the optional version that identifies its
    ///   transaction.
    private mutating func changes(hasTransactions: Bool) throws(PeerCodecError) -> PeerReply {
        let reached = try watchedPartitions()
        let lost = try partitions()
        let unavailable = try partitions()
        let count = try readCount(minimumBytesEach: 9)
        var changes: [ChosenChange] = []
        changes.reserveCapacity(count)
        for _ in 0..<count {
            changes.append(
                ChosenChange(
                    key: try key(), record: try record(), transaction: hasTransactions ? try optionalVersion() : nil))
        }
        return .changes(changes, reached: reached, lost: lost, unavailable: unavailable)
    }

    private mutating func watchedPartitions() throws(PeerCodecError) -> [WatchedPartition] {
        let count = try readCount(minimumBytesEach: 3)
        var partitions: [WatchedPartition] = []
        partitions.reserveCapacity(count)
        for _ in 0..<count {
            let partition = PartitionID(try number(UInt16.self))
            partitions.append(WatchedPartition(partition: partition, version: try optionalVersion()))
        }
        return partitions
    }

    mutating func records() throws(PeerCodecError) -> [KeyRecord] {
        let count = try readCount(minimumBytesEach: 9)
        var entries: [KeyRecord] = []
        entries.reserveCapacity(count)
        for _ in 0..<count { entries.append(KeyRecord(key: try key(), record: try record())) }
        return entries
    }

    private mutating func replicaResponse() throws(PeerCodecError) -> ReplicaReply {
        let raw = try number(UInt8.self)
        guard let tag = PeerReplicaTag(rawValue: raw) else { throw .unknownTag(.replica, raw) }
        let isLeader = try flag()
        switch tag {
        case .holds: return .holds(try record(), isLeader: isLeader)
        case .missing: return .missing(isLeader: isLeader)
        case .corrupt: return .corruptRecord(isLeader: isLeader)
        }
    }

    /// Reads an operation.
    /// - Parameter isNested: whether the operation is part of a transaction. A nested transaction is rejected, because
    ///   a few bytes could otherwise cause a deep recursion. `outcome` rejects nested results for the same reason.
    private mutating func operation(isNested: Bool = false) throws(PeerCodecError) -> Operation {
        let raw = try number(UInt8.self)
        guard let tag = PeerOperationTag(rawValue: raw) else { throw .unknownTag(.operation, raw) }
        switch tag {
        case .get: return .get(try key())
        case .put:
            let key = try key()
            let value = try bytes(try readCount(minimumBytesEach: 1))
            let expiresAt = try number(UInt64.self)
            return .put(key, value: value, expiresAt: expiresAt, try condition())
        case .delete: return .delete(try key(), try condition())
        case .increment: return .increment(try key(), by: try number(Int64.self))
        case .expiringIncrement:
            return .increment(try key(), by: try number(Int64.self), expiresAt: try number(UInt64.self))
        case .barrier: return .barrier
        case .transaction, .limitedTransaction:
            guard !isNested else { throw .malformed(.message) }
            let limit = tag == .limitedTransaction ? try number(UInt32.self) : nil
            var parsed = try transaction()
            parsed.readLimit = limit
            return .transaction(parsed)
        }
    }

    private mutating func transaction() throws(PeerCodecError) -> Transaction {
        var tests: [Transaction.Test] = []
        for _ in 0..<(try readCount(minimumBytesEach: 3)) {
            tests.append(Transaction.Test(try key(), try expectation()))
        }
        return Transaction(tests: tests, then: try operations(), otherwise: try operations())
    }

    private mutating func operations() throws(PeerCodecError) -> [Operation] {
        var operations: [Operation] = []
        for _ in 0..<(try readCount(minimumBytesEach: 3)) { operations.append(try operation(isNested: true)) }
        return operations
    }

    private mutating func expectation() throws(PeerCodecError) -> Transaction.Test.Expectation {
        let raw = try number(UInt8.self)
        guard let tag = PeerExpectationTag(rawValue: raw) else { throw .unknownTag(.condition, raw) }
        switch tag {
        case .value: return .value(try bytes(try readCount(minimumBytesEach: 1)))
        case .version: return .version(try version())
        case .present: return .present
        case .absent: return .absent
        }
    }

    private mutating func condition() throws(PeerCodecError) -> Condition {
        let raw = try number(UInt8.self)
        guard let tag = PeerConditionTag(rawValue: raw) else { throw .unknownTag(.condition, raw) }
        switch tag {
        case .none: return .none
        case .present: return .present
        case .absent: return .absent
        case .version:
            let count = try readCount(minimumBytesEach: 2)
            var versions: [Version] = []
            versions.reserveCapacity(count)
            for _ in 0..<count { versions.append(try version()) }
            return .version(versions)
        case .renewal: return .renewal(try version())
        }
    }

    private mutating func outcome(isNested: Bool = false) throws(PeerCodecError) -> Outcome {
        let raw = try number(UInt8.self)
        guard let tag = PeerOutcomeTag(rawValue: raw) else { throw .unknownTag(.outcome, raw) }
        switch tag {
        case .value: return .value(try record())
        case .absent: return .absent
        case .barrierPassed: return .barrierPassed
        case .transacted:
            guard !isNested else { throw .malformed(.message) }
            let didTestsPass = try flag()
            var outcomes: [Outcome] = []
            for _ in 0..<(try readCount(minimumBytesEach: 1)) { outcomes.append(try outcome(isNested: true)) }
            return .transacted(didTestsPass, outcomes)
        case .written:
            let version = try version()
            let acks = try integer()
            let required = try integer()
            let value = try flag() ? try number(Int64.self) : nil
            return .written(version, acks: acks, required: required, value: value)
        case .conditionFailed: return .conditionFailed(current: try flag() ? try version() : nil)
        case .notANumber: return .notANumber(current: try version())
        case .rejected: return .rejected(try operationRejection())
        case .unknown: return .unknown(acked: try integer(), required: try integer())
        }
    }

    private mutating func operationRejection() throws(PeerCodecError) -> OperationRejection {
        let raw = try number(UInt8.self)
        guard let tag = PeerRejectionTag(rawValue: raw) else { throw .unknownTag(.refusal, raw) }
        switch tag {
        case .notLeader: return .notLeader(leader: try flag() ? NodeID(try number(UInt32.self)) : nil)
        case .electing: return .electing
        case .noQuorum: return .noQuorum(reachable: try integer(), required: try integer())
        case .overloaded: return .overloaded
        case .timeout: return .timeout
        case .failed: return .failed
        case .full: return .full
        case .tooLarge: return .tooLarge
        }
    }

    private mutating func integer() throws(PeerCodecError) -> Int {
        Int(truncatingIfNeeded: try number(Int64.self))
    }
}
