import KVProtocols
import KVServer
import KVSnapshot

/// Writes the records of a snapshot to the target cluster. If the target will not end up with a record, the writer
/// removes the record from the `SnapshotIndex` or marks it as ignored, so that the final comparison does not expect it.
final class RestoreWriter {
    var counts = RestoreCounts()
    private let survey: SnapshotSurvey
    private let mode: RestoreMode
    private let writer: ImportWriter
    private let bar = ProgressBar()

    init(_ target: RestoreTarget, _ survey: SnapshotSurvey, mode: RestoreMode) {
        self.survey = survey
        self.mode = mode
        writer = ImportWriter(store: target.store, overwrites: mode != .keep, isDryRun: false, purpose: .restoring)
    }

    func endProgress() { bar.erase() }

    /// Writes a batch of snapshot records with one request per key, because transactions have lower limits.
    /// - Parameter redis: `nil` while records are written as they arrive from a pipe. That phase of the restore ends at
    ///   the first Redis record.
    func write(_ frame: [SnapshotRecord], redis: RedisRestore?) async throws {
        let now: UInt64 = WallClock.milliseconds()
        var (entries, deduplicationEntries): ([ImportEntry], [ImportEntry]) = ([], [])
        for saved in frame {
            let entry = ImportEntry(saved)
            guard survey.covers(entry) else { continue }
            let record = RedisRecord(entry)
            if !saved.isLive(at: now) {
                counts.deletedOrExpired += 1
                survey.index.remove(entry.key)
            } else if record?.role == .deduplication {
                deduplicationEntries.append(entry)
            } else if let record, record.role == .root, redis?.pausedDatabases.contains(record.database) == true {
                // Writing the Redis database's root record would end the pause of that database, so
                // `RedisRestore.resumeAll` writes it at the end.
                counts.written += 1
                survey.index.remove(entry.key)
            } else {
                if let record, redis?.mayChangeDuringRestore(record) == true { survey.index.ignore(entry.key) }
                entries.append(entry)
            }
        }
        try await RestoreTarget.forEachConcurrently(entries) { [writer] in
            try await writer.write([$0])
        } done: {
            recordOutcome($0, $1)
        }
        try await write(deduplicationRecords: deduplicationEntries)
        bar.show("restoring", UInt64(counts.processedCount), of: redis == nil ? 0 : survey.recordCount)
    }

    /// Writes each deduplication record of a Redis listener, unless the target already has that record. An existing
    /// record is never replaced, because reverting it could make the leader apply a resent batch twice.
    private func write(deduplicationRecords entries: [ImportEntry]) async throws {
        let nonOverwritingWriter = ImportWriter(
            store: writer.store, overwrites: false, isDryRun: false, purpose: .restoring)
        for outcome in try await RestoreTarget.mapConcurrently(entries, { try await nonOverwritingWriter.write([$0]) })
        {
            counts.written += outcome.writtenCount
            counts.alreadyPresent += outcome.alreadyPresentCount + outcome.conflictingKeys.count
            counts.deletedOrExpired += outcome.expiredCount
            if let failure = outcome.failures.first { reportRejection(failure) }
        }
    }

    private func reportRejection(_ failure: String) {
        bar.erase()
        Output.note("cannot restore \(failure)")
        counts.rejected += 1
    }

    private func recordOutcome(_ entry: ImportEntry, _ outcome: ImportOutcome) {
        counts.written += outcome.writtenCount
        counts.alreadyPresent += outcome.alreadyPresentCount
        counts.deletedOrExpired += outcome.expiredCount
        if outcome.expiredCount > 0 { survey.index.remove(entry.key) }
        guard !outcome.conflictingKeys.isEmpty || !outcome.failures.isEmpty else { return }
        if let failure = outcome.failures.first {
            reportRejection(failure)
        } else {
            counts.differingKeys.add(entry.key)
        }
        survey.index.ignore(entry.key)
        guard let record = RedisRecord(entry) else { return }
        if record.role == .structure { counts.corruptDatabases.insert(record.database) }
        // If the write was rejected, remove the key from the index, so that `--replace` deletes the key from the
        // target. The key's old value may refer to collection pages that are about to be deleted.
        if mode == .replace, !outcome.failures.isEmpty { survey.index.remove(entry.key) }
    }
}
