import KVOperations
import KVProtocols
import KVRedisCommands

/// Runs batches one after another on the leader's replica, and turns them into one transaction. The transaction
/// compares the version of every record that was read, so no result is valid until the transaction has succeeded.
final class GroupCommit {
    /// The sizes at which a group commit starts no further request, which keeps latency and failover time low.
    private static let targetRecords = 1_000
    private static let targetBytes = 1 << 20
    private static let targetReadBytes = 16 << 20
    private static let slowMilliseconds: UInt64 = 1_000

    let batches: [PendingBatch]
    let keyspace: Keyspace
    let source: CancellableSource
    /// Whether requests from clients with read-only tokens have a time limit, so that they cannot delay writes for
    /// long.
    var limitsReadOnlyTokens = false
    /// The commit to run instead of a single transaction, if one transaction is not enough.
    var largeCommit: LargeCommit?
    /// The replies to the batches that have run, in the order of `batches`. The remaining batches have not started.
    private(set) var replies: [ApplicationReply] = []
    /// How many requests ran in each batch that has a reply.
    private(set) var requestCounts: [Int] = []
    /// How long `run` took.
    private(set) var elapsedMilliseconds: UInt64 = 0
    /// For each key, the number of blocked clients that it can now serve.
    private(set) var wakeCounts: [(target: WaitList.Target, count: Int)] = []
    /// Whether all blocked clients must retry because the database's root record changed, as after SWAPDB. There may be
    /// too many keys to check individually.
    private(set) var wakesAll: Bool = false
    private var runner: RequestRunner
    private var startedAt: UInt64 = 0
    private var hasRunRequest = false

    /// Creates a group commit.
    /// - Parameter batches: read-only batches must come first, so that WATCH never sees an uncommitted write.
    init(
        _ batches: [PendingBatch], keyspace: Keyspace, source: CancellableSource, environment: Environment, now: UInt64
    ) {
        self.batches = batches
        self.keyspace = keyspace
        self.source = source
        runner = RequestRunner(keyspace: keyspace, environment: environment, now: now)
        keyspace.isFullDiskMode = batches.contains(where: \.isForFullDisk)
        keyspace.hasSubscribers = environment.listeners.expectsEvents
        keyspace.absentKeyWatches = environment.absentKeyWatches
        runner.allowsRemovals = !batches.contains(where: \.allowsOnlyPlainDeletes)
    }

    /// Whether this group commit repeats a batch after a conflict. Such a batch runs alone.
    var isConflictRetry: Bool { batches[0].conflicts.count > 0 }
    /// Whether this group commit's transaction takes much longer than an ordinary transaction.
    var hasLargeTransaction: Bool {
        keyspace.records.touchedRecords > 2 * Self.targetRecords || keyspace.records.writtenBytes > 2 * Self.targetBytes
    }
    /// Whether the transaction's puts are marked as acceptable on a full disk. That applies to removals (pops, trims
    /// and stream acknowledgements), and also to the deduplication record of a resent or fencing batch in full-disk
    /// mode. See `Transaction.putsOnlyRemoveData`.
    var hasRemovals: Bool {
        runner.hasRemovals
            || keyspace.isFullDiskMode && batches.contains(where: \.batch.mode.alwaysWritesDeduplicationRecord)
    }
    /// The keys whose queue of blocked clients has changed.
    var changedTargets: [WaitList.Target] { runner.changedTargets }
    /// The keys on which a client was blocked, and is no longer blocked.
    var vacatedTargets: [WaitList.Target] { runner.vacatedTargets }

    /// Takes over the keys whose queues of blocked clients an interrupted group commit has changed, so that this group
    /// commit checks them for clients to wake.
    func inherit(_ targets: [WaitList.Target]) { (runner.changedTargets, runner.vacatedTargets) = (targets, targets) }

    /// Loads the records that the commands refer to, which saves the worker thread a round trip per record.
    func prefetch() throws {
        let layout = keyspace.layout
        let writers = batches.filter { $0.batch.mode != .reads }
        try keyspace.records.prefetch(
            [layout.rootKey] + writers.map { layout.deduplicationKey(listenerID: $0.listenerID, part: 0) })
        var keys: [Key] = []
        for request in batches.lazy.flatMap({ $0.batch.requests }).prefix(Self.targetRecords) {
            for call in request.calls where keys.count < Self.targetRecords {
                for key in call.command.keys(in: call.arguments).prefix(256)
                where key.count <= CommandLimits.maximumKeyBytes {
                    keys.append(try keyspace.storedKey(key, in: request.database))
                }
                if call.command.name.hasPrefix("evalsha"), call.arguments[1].count == 40,
                    case let key = try keyspace.scriptKey(call.arguments[1]), (try? Key(validating: key.bytes)) != nil
                {
                    keys.append(key)
                }
            }
        }
        try keyspace.records.prefetch(keys, upTo: Self.targetBytes)
    }

    func run() throws {
        startedAt = source.nowMilliseconds
        for pending in batches where !hasReachedLimit {
            keyspace.records.limits.valueBytes = min(pending.batch.maximumValueBytes, CommandLimits.valueBytesCeiling)
            requestCounts.append(0)
            do {
                replies.append(try run(pending.batch, from: pending.listenerID, after: pending.conflicts))
            } catch is MalformedBytes {
                // The deduplication record is corrupt, so the outcome of an earlier attempt cannot be determined.
                replies.append(.unknown)
            }
        }
        try computeWakeCounts()
        elapsedMilliseconds = source.nowMilliseconds - startedAt
    }

    private var hasReachedLimit: Bool {
        let records = keyspace.records
        return hasRunRequest
            && (records.touchedRecords >= Self.targetRecords || records.writtenBytes >= Self.targetBytes
                || records.readBytes >= Self.targetReadBytes
                || source.nowMilliseconds >= startedAt + source.budgetMilliseconds)
    }

    private func run(_ batch: Batch, from listenerID: UInt64, after conflicts: Conflicts) throws -> ApplicationReply {
        keyspace.records.beginNextRequest()
        let record = batch.mode == .reads ? nil : try DeduplicationRecord(of: listenerID, in: keyspace)
        if let record {
            if record.batchNumber == batch.number { return .response(try record.responses()) }
            // The listener has already sent a newer batch, and no longer waits for this one.
            if record.batchNumber > batch.number { return .unknown }
            if DeduplicationRecord.mayHaveExpired(batch, now: keyspace.records.now) { return .unknown }
        }
        // During a restore, the listener retries the rejected batch until its timeout, and then responds with LOADING.
        if try keyspace.isBeingRestored() { return .rejected(.overloaded) }
        var (output, needsRecord) = (Bytes(), batch.mode.alwaysWritesDeduplicationRecord)
        for (index, request) in batch.requests.prefix(conflicts.requestLimit).enumerated() {
            guard index == 0 || output.count < Self.targetBytes && !hasReachedLimit else { break }
            runner.requestIndex = index
            runner.environment.cursors.isServingReadOnlyToken = !request.isWritePermitted
            let (response, hasEffect) =
                conflicts.rejectsFirstRequest
                ? (.reply(Conflicts.error.reply.encoded(as: request.protocolVersion)), false)
                : try source.run(hasTimeLimit: limitsReadOnlyTokens && !request.isWritePermitted) {
                    try runner.run(request, from: listenerID, in: batch)
                }
            requestCounts[requestCounts.count - 1] += 1
            hasRunRequest = true
            // If the batch needs a deduplication record, discard a read's long reply and end the batch without that
            // read. The reply is not worth storing in the record, because the read can run again at the start of the
            // next batch.
            let maximumReplyBytes: Int = index == 0 ? keyspace.records.limits.maximumStoredReplyBytes : Self.targetBytes
            if needsRecord, !hasEffect, response.bytes > maximumReplyBytes { break }
            // A slow batch gets a deduplication record too: the listener may have resent the batch, and the resend must
            // not hold up the database a second time.
            let isSlow: Bool = batch.mode == .writes && source.nowMilliseconds >= startedAt + Self.slowMilliseconds
            needsRecord = needsRecord || hasEffect || isSlow && response.bytes <= maximumReplyBytes
            response.write(to: &output)
        }
        if needsRecord, batch.mode != .deletes {
            keyspace.records.beginNextRequest()
            try record?.save(output, of: batch)
        }
        return .response(output)
    }

    private func computeWakeCounts() throws {
        let waitList = runner.environment.waitList
        wakesAll = keyspace.records.isWritten(keyspace.layout.rootKey)
        guard !waitList.isEmpty, !wakesAll else { return }
        let written = keyspace.changedCollections.flatMap {
            waitList.affectedTargets(by: WaitList.Target(database: $0.database, key: $0.key, type: $0.type))
        }
        var seen: Set<WaitList.Target> = []
        for target in runner.changedTargets + written
        where waitList.hasWaiters(for: target) && seen.insert(target).inserted {
            guard target.type != .stream else {
                wakeCounts.append((target, try runner.environment.wakeCount(ofStream: target, in: keyspace)))
                continue
            }
            keyspace.records.beginNextRequest()
            let stored = try keyspace.records.get(keyspace.storedKey(target.key, in: target.database))
            guard let entry = stored.flatMap({ try? Entry(stored: $0) }), entry.type == target.type else { continue }
            wakeCounts.append((target, entry.count))
        }
    }
}

extension Transaction {
    /// Builds a group commit's transaction. It always compares the root record's version, because even a group commit
    /// that read nothing must confirm that this node is still the leader.
    init(_ keyspace: Keyspace, over pending: PendingView?) throws {
        let records: RecordSet = keyspace.records
        records.beginNextRequest()
        _ = try records.get(keyspace.layout.rootKey)
        self.init(
            tests: records.comparisons.map { Test($0.key, version: $0.version) },
            writes: try pending?.keepingMarker(in: records.writes) ?? records.writes)
    }

    init(tests: [Test], writes: [WriteSet.Write]) {
        self.init(
            tests: tests,
            then: writes.map { key, value in
                value.map { .put(key, value: $0.bytes, expiresAt: $0.expiresAt, .none) } ?? .delete(key, .none)
            }, otherwise: [])
    }
}

extension Transaction.Test {
    /// A test that the record has this version.
    /// - Parameter version: `nil` for an absent record.
    init(_ key: Key, version: Version?) { self.init(key, version.map { .version($0) } ?? .absent) }
}
