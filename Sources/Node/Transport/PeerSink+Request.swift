internal import KVPeers
internal import KVProtocols
internal import KVReplication

/// The layout of requests and replies between nodes: tag u8, ID u64, then the fields of the case.
extension PeerSink {
    mutating func put(_ id: UInt64, _ request: PeerRequest) {
        switch request {
        case .operation(let partition, let operation, let timeoutMilliseconds):
            put(PeerTag.requestOperation, id)
            put(partition.rawValue)
            put(timeoutMilliseconds)
            put(operation)
        case .confirmedGet(let partition, let key, let confirmation, let timeoutMilliseconds):
            put(PeerTag.requestConfirmedGet, id)
            put(partition.rawValue)
            put(timeoutMilliseconds)
            put(key)
            put(confirmation.epoch)
            put(confirmation.ballot)
            put(confirmation.bucket)
            put(confirmation.version)
        case .detour(let partition, let operation, let timeoutMilliseconds):
            put(PeerTag.requestDetour, id)
            put(partition.rawValue)
            put(timeoutMilliseconds)
            put(operation)
        case .list(let partitions, let prefix, let after, let limit, let values, let trimming):
            let isTrimmed: Bool = trimming != ListTrimming()
            put(isTrimmed ? PeerTag.requestTrimmedList : .requestList, id)
            put(partitions)
            put(count: prefix.count)
            put(prefix)
            put(after)
            put(limit)
            put(values)
            if isTrimmed { put(trimming) }
        case .hold(let partitions, let limit, let subject):
            put(PeerTag.requestHold, id)
            put(partitions)
            put(limit)
            put(subject)
        case .release(let release):
            put(PeerTag.requestRelease, id)
            put(release)
        case .confirmScans(let claims, let prefix):
            put(PeerTag.requestConfirmScans, id)
            put(claims)
            put(count: prefix.count)
            put(prefix)
        case .backup(let partition, let request):
            put(request.pass == nil ? PeerTag.requestBackup : .requestBackupPass, id)
            put(partition.rawValue)
            put(backup: request)
        case .backupStatus(let backup, let ends):
            put(PeerTag.requestBackupStatus, id)
            put(backup: backup)
            put(ends)
        case .versionFloor(let partition, let counter):
            put(PeerTag.requestVersionFloor, id)
            put(partition.rawValue)
            put(counter)
        case .application(let partition, let request, let mayRelay):
            put(PeerTag.requestApplication, id)
            put(partition.rawValue)
            put(mayRelay)
            put(count: request.count)
            put(request)
        case .saveCursor(let checkpoint, let cursor):
            put(PeerTag.requestSaveCursor, id)
            put(checkpoint)
            put(count: cursor.count)
            put(cursor)
        case .cursor(let checkpoint):
            put(PeerTag.requestCursor, id)
            put(checkpoint)
        case .replica(let partition, let key):
            put(PeerTag.requestReplica, id)
            put(partition.rawValue)
            put(key)
        case .watch(let partitions, let prefix, let values, let waitMilliseconds):
            put(PeerTag.requestWatch, id)
            put(partitions)
            put(count: prefix.count)
            put(prefix)
            put(values)
            put(waitMilliseconds)
        }
    }

    mutating func put(_ id: UInt64, _ reply: PeerReply) {
        switch reply {
        case .outcome(let outcome):
            put(PeerTag.replyOutcome, id)
            put(outcome)
        case .list(let entries, let resumeAfter, let unavailable, let trimmed):
            let isTrimmed: Bool = trimmed != TrimmedParts()
            put(isTrimmed ? PeerTag.replyTrimmedList : .replyList, id)
            put(resumeAfter)
            put(unavailable)
            put(entries)
            if isTrimmed { put(trimmed) }
        case .held(let hold, let partitions):
            put(PeerTag.replyHeld, id)
            put(hold)
            put(held: partitions)
        case .released(let result):
            put(PeerTag.replyReleased, id)
            put(result)
        case .scansConfirmed(let partitions):
            put(PeerTag.replyScansConfirmed, id)
            put(partitions)
        case .backup(let reply):
            put(reply.cut == nil ? PeerTag.replyBackup : .replyBackupWithCut, id)
            put(backup: reply)
        case .backupStatus(let urgent):
            put(PeerTag.replyBackupStatus, id)
            put(urgent)
        case .application(let response):
            put(PeerTag.replyApplication, id)
            put(count: response.count)
            put(response)
        case .cursor(let cursor):
            put(PeerTag.replyCursor, id)
            put(count: cursor.count)
            put(cursor)
        case .replica(let response):
            put(PeerTag.replyReplica, id)
            put(response)
        case .changes(let entries, let reached, let lost, let unavailable):
            let hasTransactions = entries.contains { $0.transaction != nil }
            put(hasTransactions ? PeerTag.replyChangesWithTransactions : .replyChanges, id)
            put(reached)
            put(lost)
            put(unavailable)
            put(count: entries.count)
            for entry in entries {
                put(entry.key)
                put(entry.record)
                if hasTransactions { put(entry.transaction) }
            }
        }
    }

    @inline(__always)
    private mutating func put(_ tag: PeerTag, _ id: UInt64) {
        put(tag.rawValue)
        put(id)
    }

    mutating func put(_ trimming: ListTrimming) {
        put(count: trimming.delimiter.count)
        put(trimming.delimiter)
        put(trimming.end)
        put(trimming.valueBytes != nil)
        if let length = trimming.valueBytes { put(UInt32(clamping: length)) }
        put(trimming.countsOnly)
    }

    mutating func put(_ trimmed: TrimmedParts) {
        put(UInt32(clamping: trimmed.keyCount))
        put(count: trimmed.valueSizes.count)
        for size in trimmed.valueSizes { put(UInt32(clamping: size)) }
    }

    mutating func put(_ partitions: [PartitionID]) {
        put(count: partitions.count)
        for partition in partitions { put(partition.rawValue) }
    }

    private mutating func put(_ partitions: [WatchedPartition]) {
        put(count: partitions.count)
        for watched in partitions {
            put(watched.partition.rawValue)
            put(watched.version)
        }
    }

    private mutating func put(_ response: ReplicaReply) {
        switch response {
        case .holds(let record, let isLeader):
            put(PeerReplicaTag.holds.rawValue)
            put(isLeader)
            put(record)
        case .missing(let isLeader):
            put(PeerReplicaTag.missing.rawValue)
            put(isLeader)
        case .corruptRecord(let isLeader):
            put(PeerReplicaTag.corrupt.rawValue)
            put(isLeader)
        }
    }

    private mutating func put(_ operation: Operation) {
        switch operation {
        case .get(let key):
            put(PeerOperationTag.get.rawValue)
            put(key)
        case .put(let key, let value, let expiresAt, let condition):
            put(PeerOperationTag.put.rawValue)
            put(key)
            put(count: value.count)
            put(value)
            put(expiresAt)
            put(condition)
        case .delete(let key, let condition):
            put(PeerOperationTag.delete.rawValue)
            put(key)
            put(condition)
        case .increment(let key, let amount, let expiresAt):
            put((expiresAt == 0 ? PeerOperationTag.increment : .expiringIncrement).rawValue)
            put(key)
            put(amount)
            if expiresAt != 0 { put(expiresAt) }
        case .barrier: put(PeerOperationTag.barrier.rawValue)
        case .transaction(let transaction):
            put((transaction.readLimit == nil ? PeerOperationTag.transaction : .limitedTransaction).rawValue)
            if let limit = transaction.readLimit { put(limit) }
            put(count: transaction.tests.count)
            for test in transaction.tests {
                put(test.key)
                put(test.expectation)
            }
            for branch in [transaction.then, transaction.otherwise] {
                put(count: branch.count)
                for operation in branch { put(operation) }
            }
        }
    }

    private mutating func put(_ expectation: Transaction.Test.Expectation) {
        switch expectation {
        case .value(let value):
            put(PeerExpectationTag.value.rawValue)
            put(count: value.count)
            put(value)
        case .version(let version):
            put(PeerExpectationTag.version.rawValue)
            put(version)
        case .present: put(PeerExpectationTag.present.rawValue)
        case .absent: put(PeerExpectationTag.absent.rawValue)
        }
    }

    private mutating func put(_ condition: Condition) {
        switch condition {
        case .none: put(PeerConditionTag.none.rawValue)
        case .present: put(PeerConditionTag.present.rawValue)
        case .absent: put(PeerConditionTag.absent.rawValue)
        case .version(let versions):
            put(PeerConditionTag.version.rawValue)
            put(count: versions.count)
            for version in versions { put(version) }
        case .renewal(let version):
            put(PeerConditionTag.renewal.rawValue)
            put(version)
        }
    }

    private mutating func put(_ outcome: Outcome) {
        switch outcome {
        case .value(let record):
            put(PeerOutcomeTag.value.rawValue)
            put(record)
        case .absent: put(PeerOutcomeTag.absent.rawValue)
        case .barrierPassed: put(PeerOutcomeTag.barrierPassed.rawValue)
        case .transacted(let testsPassed, let outcomes):
            put(PeerOutcomeTag.transacted.rawValue)
            put(testsPassed)
            put(count: outcomes.count)
            for outcome in outcomes { put(outcome) }
        case .written(let version, let acks, let required, let value):
            put(PeerOutcomeTag.written.rawValue)
            put(version)
            put(Int64(acks))
            put(Int64(required))
            put(value != nil)
            if let value { put(value) }
        case .conditionFailed(let current):
            put(PeerOutcomeTag.conditionFailed.rawValue)
            put(current != nil)
            if let current { put(current) }
        case .notANumber(let current):
            put(PeerOutcomeTag.notANumber.rawValue)
            put(current)
        case .rejected(let rejection):
            put(PeerOutcomeTag.rejected.rawValue)
            put(rejection)
        case .unknown(let acked, let required):
            put(PeerOutcomeTag.unknown.rawValue)
            put(Int64(acked))
            put(Int64(required))
        }
    }

    private mutating func put(_ rejection: OperationRejection) {
        switch rejection {
        case .notLeader(let leader):
            put(PeerRejectionTag.notLeader.rawValue)
            put(leader != nil)
            if let leader { put(leader.rawValue) }
        case .electing: put(PeerRejectionTag.electing.rawValue)
        case .noQuorum(let reachable, let required):
            put(PeerRejectionTag.noQuorum.rawValue)
            put(Int64(reachable))
            put(Int64(required))
        case .overloaded: put(PeerRejectionTag.overloaded.rawValue)
        case .timeout: put(PeerRejectionTag.timeout.rawValue)
        case .failed: put(PeerRejectionTag.failed.rawValue)
        case .full: put(PeerRejectionTag.full.rawValue)
        case .tooLarge: put(PeerRejectionTag.tooLarge.rawValue)
        }
    }
}
