import KVEssentials
import KVProtocols
import KVSnapshot
import KVSystem

/// Runs the steps of a planned restore in order.
final class RestoreRun {
    /// A key that expires within this time may already be gone, because the cluster's clock can be ahead.
    private static let clockToleranceMilliseconds: UInt64 = 60_000

    private let restore: Restore
    private let writer: RestoreWriter
    private var comparison: RestoreComparison
    private var counts = RestoreCounts()
    private var hasDeleted = false

    private var mode: RestoreMode { restore.rules.mode }
    private var context: TransferContext { restore.target.context }
    private var index: SnapshotIndex { restore.survey.index }

    init(_ restore: Restore) {
        self.restore = restore
        writer = RestoreWriter(target: restore.target, rules: restore.rules)
        comparison = restore.comparison
        counts.deletedOrExpired = restore.survey.deletedOrExpiredCount
    }

    func run() async throws -> RestoreCounts {
        var floor = try RestoreFloor(
            restore.target, above: restore.highestCounter, auditQuery: restore.survey.scope.auditParameters)
        var (problems, tokenProblem): ([String], String?) = (restore.skippedDatabases, nil)
        do {
            defer { context.endProgress() }
            // If possible, raise the versions before anything else, so that nothing has changed if that fails.
            try await floor.raise(freeUpSpace: comparison.deletions.isEmpty ? nil : pauseAndDelete)
            try await pauseAndDelete()
            // A revoked token must not read the restored keys, but the restore needs its own token until the end.
            if !restore.tokens.revokesCaller { tokenProblem = await restore.tokens.apply() }
            try await write()
            try await verify()
            problems += try await restore.redis.resumeAll(comparison.databases, except: counts.corruptDatabases)
        } catch {
            if counts.deleted > 0 { context.note("the restore is incomplete: \(counts.summary(mode))") }
            if floor.isStartRecorded { await report(.interrupted) }
            throw error
        }
        context.note(counts.summary(mode))
        if restore.expectsNewerWrites { for note in counts.acceptNewerWrites() { context.note(note) } }
        // If a restore of lost partitions has skipped a Redis database, report the restore as interrupted instead of
        // failed, so that `kv status` keeps reminding the operator to restore the partitions.
        let isUnfinished: Bool = restore.expectsNewerWrites && !restore.skippedDatabases.isEmpty
        await report(counts.failure(mode, otherProblems: problems) == nil ? .ok : isUnfinished ? .interrupted : .failed)
        if restore.tokens.revokesCaller { tokenProblem = await restore.tokens.apply() }
        if let tokenProblem { problems.append(tokenProblem) }
        if let failure = counts.failure(mode, otherProblems: problems) { throw failure }
        return counts
    }

    /// Pauses the Redis databases, and deletes the keys that the snapshot does not have. Deletes run before writes,
    /// because on a full disk they free the space that the writes need.
    private func pauseAndDelete() async throws {
        guard !exchange(&hasDeleted, with: true) else { return }
        let redis: RedisRestore = restore.redis
        try await delete(comparison.deletions.filter { $0.redisRecord == nil })
        try await redis.pauseAll(in: comparison)
        if !redis.pausedRoots.isEmpty {
            // Redis clients may stay connected, and may have written between the plan and the pause.
            comparison = try await RestoreComparison(
                restore.target, restore.survey, restore.rules, pausedRoots: redis.pausedRoots,
                skipsUnreadable: mode == .overwrite)
            if let rejection = restore.mergeRejection(in: comparison) {
                try await redis.cancelPauses()
                throw rejection
            }
        }
        try await delete(comparison.deletions.filter { $0.redisRecord != nil })
    }

    private func delete(_ deletions: [RestoreWriter.Change]) async throws {
        for window in deletions.writeWindows {
            try await apply(Array(window))
            context.progress(.deleting, counts.deleted)
        }
    }

    private func write() async throws {
        let total = UInt64(index.items.count + counts.deletedOrExpired)
        try restore.source.rewind()
        var window = WriteWindow<RestoreWriter.Change>()
        while let frame = try restore.source.next() {
            for change in frame.compactMap(change(for:)) { window.add(change, bytes: change.entry?.size ?? 0) }
            if window.isFull { try await apply(window.take()) }
            context.progress(.restoring, counts.processedCount, of: total)
        }
        try await apply(window.take())
    }

    /// Returns the write that the plan has for a record. A record that needs none is counted.
    private func change(for saved: SnapshotRecord) -> RestoreWriter.Change? {
        guard restore.survey.scope.contains(saved.key), !saved.record.isTombstone else { return nil }
        let entry = ImportEntry(saved)
        switch index[saved.key]?.finding {
        case nil:
            let isNeeded: Bool =
                RedisRecord(entry)?.role == .deduplication && saved.isLive(at: restore.target.context.now)
            return isNeeded ? RestoreWriter.Change(writing: entry, over: nil) : nil
        case .absent:
            var change = RestoreWriter.Change(writing: entry, over: nil)
            change.needsRead = comparison.unreadPartitions.contains(restore.target.partition(of: saved.key))
            return change
        case .same:
            counts.alreadyPresent += 1
            return nil
        case .different where !mode.overwrites:
            counts.differingKeys.add(saved.key)
            index[saved.key]?.isIgnored = true
            return nil
        case .different(let stored), .unsafeVersion(let stored):
            return RestoreWriter.Change(writing: entry, over: stored)
        }
    }

    private func apply(_ changes: [RestoreWriter.Change]) async throws {
        let redis: RedisRestore = restore.redis
        for change in changes where redis.isPausedRoot(change.redisRecord) { count(change, .applied) }
        try await writer.apply(changes.filter { !redis.isPausedRoot($0.redisRecord) }, done: count)
    }

    private func count(_ change: RestoreWriter.Change, _ outcome: RestoreWriter.Outcome) {
        let isDelete: Bool = change.entry == nil
        switch outcome {
        case .rejected(let reason):
            context.endProgress()
            context.note("cannot restore \(ImportReport.quoted(change.key.bytes)): \(reason)")
            counts.rejected += 1
        // The plan has no deduplication records, because they are not the user's data. `verify` names the keys that
        // were not deleted.
        case _ where change.redisRecord?.role == .deduplication, .kept where isDelete: return
        case .applied where isDelete, .unnecessary where isDelete: return counts.deleted += 1
        case .applied: return counts.written += 1
        case .unnecessary: return counts.alreadyPresent += 1
        case .kept: counts.concurrentlyChangedKeys.add(change.key)
        }
        index[change.key]?.isIgnored = true
        // With `--replace`, the key's old value may refer to pages that were deleted.
        if let record = change.redisRecord, record.role == .structure || record.role == .value && mode == .replace {
            counts.corruptDatabases.insert(record.database)
        }
    }

    /// Reads the keys back, and records in `counts` the keys that another client has changed.
    private func verify() async throws {
        let redis: RedisRestore = restore.redis
        for name in redis.pausedRoots.keys { index[RedisRecord.rootKey(of: name)]?.isIgnored = true }
        let result = try await RestoreComparison(
            restore.target, restore.survey, restore.rules, pausedRoots: redis.pausedRoots.mapValues { _ in nil })
        if mode.isExact {
            counts.concurrentlyChangedKeys.add(result.extra)
            counts.corruptDatabases.formUnion(result.storedDatabases.filter(\.value.hasChangedRecords).keys)
        }
        guard result.missing + result.different.count > 0 else { return }
        // The index has only hashes, so the keys' names come from the snapshot.
        let soon: UInt64 = restore.target.context.now + Self.clockToleranceMilliseconds
        try restore.source.rewind()
        while let frame = try restore.source.next() {
            for saved in frame {
                guard let item = index[saved.key], !item.isIgnored else { continue }
                switch item.finding {
                case .different: break
                case .absent where saved.isLive(at: soon): break
                default: continue
                }
                counts.concurrentlyChangedKeys.add(saved.key)
                if let record = RedisRecord(ImportEntry(saved)) { counts.corruptDatabases.insert(record.database) }
            }
        }
    }

    private func report(_ outcome: AuditRecord.Outcome) async {
        let numbers: [(String, Int)] = [
            ("written", counts.written), ("present", counts.alreadyPresent), ("deleted", counts.deleted),
            ("skipped", counts.deletedOrExpired + counts.differingKeys.count), ("rejected", counts.rejected),
        ]
        // A strict restore keeps every existing key.
        let auditedMode: RestoreMode = mode == .strict ? .keep : mode
        await SnapshotReport(context: context).send(
            "restore", outcome: outcome,
            [("mode", auditedMode.rawValue)] + restore.survey.scope.auditParameters + numbers.map { ($0, String($1)) })
    }
}
