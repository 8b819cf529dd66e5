import KVProtocols
import KVSnapshot

/// How a restore treats the target's existing keys.
enum RestoreMode: String {
    /// Keeps existing keys, and writes only the missing keys.
    case keep
    case overwrite
    /// Also deletes the keys that the snapshot does not have.
    case replace
}

/// Runs the steps of a restore in order.
final class Restore {
    private let source: RestoreSource
    private let target: RestoreTarget
    private let mode: RestoreMode
    private let survey: SnapshotSurvey
    private let writer: RestoreWriter
    private let tokens: SnapshotTokens.Plan
    private var redis: RedisRestore?
    private var skippedDatabaseMessages: [String] = []
    private var hasReportedOutcome: Bool = false

    init(
        _ source: RestoreSource, into target: RestoreTarget, mode: RestoreMode, _ survey: SnapshotSurvey,
        tokens: SnapshotTokens.Plan
    ) {
        self.source = source
        self.target = target
        self.mode = mode
        self.tokens = tokens
        self.survey = survey
        writer = RestoreWriter(target, survey, mode: mode)
    }

    private var comparison: RestoreComparison {
        RestoreComparison(target: target, survey: survey, mode: mode, redis: redis)
    }

    /// Runs every check and prints the changes, but writes nothing.
    /// - Returns: the failure that the restore would end with.
    func preview() async throws -> CommandFailure? {
        try source.makeRewindable()
        try await readSnapshot()
        try checkThatKeysMatch()
        let (table, differingKeys, _) = try await comparison.plan()
        try await redis?.checkRestorable()
        Output.line(
            "\(survey.scopeDescription) of cluster \(target.clusterName), from a snapshot of \(source.head.name) "
                + "created \(source.head.createdText)")
        table.print()
        var problems: [String] = skippedDatabaseMessages + tokens.preview()
        if let size = survey.largestValue, let reason = try await target.rejectionReason(forValueSize: size) {
            problems.append(
                "the cluster would reject \(ImportReport.quoted(size.key.bytes)), the largest key: \(reason)")
        }
        guard problems.isEmpty else { return CommandFailure(.error, problems.joined(separator: "\n")) }
        guard mode == .keep, differingKeys.count > 0, !survey.expectsNewerWrites(mode) else { return nil }
        return CommandFailure(
            .preconditionFailed,
            "the restore would skip \(counted(differingKeys.count, "existing key")) and can leave parts of transactions; "
                + "use --overwrite or --replace")
    }

    /// Performs the restore.
    /// - Parameter aboveCounter: a ballot counter (the first component of a version). The target's new versions must
    ///   exceed both this counter and the versions in the snapshot.
    func run(aboveCounter: UInt64?) async throws {
        var floor = try RestoreFloor(
            target, above: max(aboveCounter ?? 0, source.head.counter ?? 0), isRequired: aboveCounter != nil,
            auditQuery: survey.auditParameters)
        do {
            try await apply(&floor)
        } catch {
            if !hasReportedOutcome, writer.counts.deleted > 0 {
                Output.note("the restore is incomplete: \(writer.counts.summary(mode))")
            }
            if floor.isStartRecorded { await reportOutcome(.interrupted) }
            throw error
        }
    }

    private func reportOutcome(_ outcome: AuditRecord.Outcome) async {
        guard !hasReportedOutcome else { return }
        hasReportedOutcome = true
        let counts: RestoreCounts = writer.counts
        let numbers: [(String, Int)] = [
            ("written", counts.written), ("present", counts.alreadyPresent), ("deleted", counts.deleted),
            ("skipped", counts.deletedOrExpired + counts.differingKeys.count), ("rejected", counts.rejected),
        ]
        await SnapshotReport(client: target.client, target: target.options).send(
            "restore", outcome: outcome,
            [("mode", mode.rawValue)] + survey.auditParameters + numbers.map { ($0, String($1)) })
    }

    private func apply(_ floor: inout RestoreFloor) async throws {
        defer { writer.endProgress() }
        if mode == .replace || survey.isOneKey { try source.makeRewindable() }
        do {
            try await restoreFromPipe(&floor)
            if source.canRewind { try await readSnapshot() }
        } catch let error as SnapshotError where writer.counts.written > 0 {
            throw CommandFailure(
                .error,
                "\(error.description). The restore stopped after \(counted(writer.counts.written, "key")), so "
                    + "transactions may be incomplete until you restore an intact copy")
        }
        try checkThatKeysMatch()
        // Planning also discovers the target's Redis databases.
        let extraKeys: [RestoreTarget.KeyToDelete] = mode == .replace ? try await comparison.plan().extra : []
        try await redis?.checkRestorable()
        // If possible, raise the versions that the cluster assigns to new writes before deleting keys, so that nothing
        // has changed if raising the versions fails.
        var hasDeleted = false
        func delete() async throws {
            if !hasDeleted { try await deleteAndPause(extraKeys) }
            hasDeleted = true
        }
        try await floor.raise(above: survey.highestBallotCounter, freeUpSpace: extraKeys.isEmpty ? nil : delete)
        try await delete()
        if source.canRewind {
            try source.rewind()
            while let frame = try source.next() { try await writer.write(frame, redis: redis) }
        }
        writer.endProgress()
        try await finish()
    }

    /// Deletes the keys that the snapshot does not have, and pauses the Redis databases. Deletes run before writes,
    /// because on a full disk they free the space that the writes need.
    private func deleteAndPause(_ extraKeys: [RestoreTarget.KeyToDelete]) async throws {
        func delete(_ keys: [RestoreTarget.KeyToDelete]) async throws {
            try await comparison.delete(keys, counting: &writer.counts.deleted)
        }
        try await delete(extraKeys.filter { $0.redisRole == nil })
        try await redis?.pauseAll()
        try await delete(extraKeys.filter { $0.redisRole != nil && $0.redisRole != .root })
    }

    /// Restores from a pipe as the data arrives, up to the first Redis record. Checking Redis records requires the rest
    /// of the snapshot.
    private func restoreFromPipe(_ floor: inout RestoreFloor) async throws {
        while !source.canRewind, let frame = try source.next() {
            if frame.contains(where: { $0.key.hasPrefix(survey.keyPrefix) && RedisRecord(ImportEntry($0)) != nil }) {
                return try source.makeRewindable(from: frame)
            }
            survey.add(frame)
            // The header of a snapshot from an older release has no ballot counter, so raise the cluster's versions
            // above those of the records as they arrive.
            try await floor.raise(above: survey.highestBallotCounter)
            try await writer.write(frame, redis: nil)
        }
    }

    private func readSnapshot() async throws {
        try survey.read(source)
        redis = RedisRestore(
            target, survey, mode: mode, snapshotID: source.head.createdAt &+ (source.trailer?.content ?? 0))
        if source.head.isPointInTime != true,
            survey.databases.values.contains(where: { $0.largestStructureRecord != nil })
        {
            Output.note("warning: the snapshot is not point-in-time, so large Redis collections in it can be corrupt")
        }
        skippedDatabaseMessages = survey.incompleteDatabases.sorted().map {
            "skipped \(RedisRestore.displayName($0)), because the snapshot was saved while it was being restored; restore it "
                + "from another snapshot"
        }
        if let redis, survey.expectsNewerWrites(mode) {
            skippedDatabaseMessages += try await redis.skipConflictingDatabases(of: source)
        }
    }

    /// Only a missing `--key` is an error, because scripts restore prefixes that can be empty.
    private func checkThatKeysMatch() throws(CommandFailure) {
        guard survey.commonPrefix == nil else { return }
        let isLimited: Bool = !survey.keyPrefix.isEmpty || survey.partitions != nil
        let cause: String =
            survey.recordCount > 0
            ? "the matching keys are deleted or have expired"
            : survey.keyPrefix.contains(UInt8(ascii: "*")) ? "* is not a wildcard" : "`kv snapshot ls` lists its keys"
        let message =
            "the snapshot has no key to restore\(isLimited ? " for \(survey.scopeDescription)" : ""); \(cause)"
        if survey.isOneKey { throw CommandFailure(.notFound, message) }
        Output.note("warning: \(message)")
    }

    private func finish() async throws {
        if mode == .replace { try await comparison.deleteExtraKeys(counting: &writer.counts.deleted) }
        try await comparison.verify(&writer.counts, source: source)
        var counts: RestoreCounts = writer.counts
        var problems: [String] = try await redis?.resumeAll(except: counts.corruptDatabases) ?? []
        Output.note(counts.summary(mode))
        if survey.expectsNewerWrites(mode) { for note in counts.acceptNewerWrites() { Output.note(note) } }
        // If a restore of lost partitions has skipped a Redis database, report the restore as interrupted instead of
        // failed, so that `kv status` keeps reminding the operator to restore the partitions.
        let failureOutcome: AuditRecord.Outcome =
            survey.expectsNewerWrites(mode) && !skippedDatabaseMessages.isEmpty ? .interrupted : .failed
        await reportOutcome(
            counts.failure(mode, otherProblems: problems + skippedDatabaseMessages) == nil ? .ok : failureOutcome)
        // Restore the tokens last, because that can revoke the token that runs the restore.
        problems += await tokens.apply()
        if let failure = counts.failure(mode, otherProblems: problems + skippedDatabaseMessages) { throw failure }
    }
}
