import KVProtocols
import KVServer
import KVSnapshot

/// Compares the target with the snapshot, before a restore and after it.
struct RestoreComparison {
    let target: RestoreTarget
    let survey: SnapshotSurvey
    let mode: RestoreMode
    /// The state of the Redis databases; `nil` if the snapshot came from a pipe and had no Redis records.
    let redis: RedisRestore?

    /// Returns the planned changes, the existing keys that differ, and the keys that `--replace` deletes.
    func plan() async throws -> (table: Table, different: KeySample, extra: [RestoreTarget.KeyToDelete]) {
        var keysToDelete: [RestoreTarget.KeyToDelete] = []
        var (same, different, extra): (Int, KeySample, KeySample) = (0, KeySample(), KeySample())
        try await scan { stored, comparison in
            if mode == .replace, let record = RedisRecord(stored.entry) { redis?.add(targetRecord: record) }
            switch comparison {
            case .same: same += 1
            case .different: different.add(stored.entry.key)
            case .extra:
                extra.add(stored.entry.key)
                if mode == .replace { keysToDelete.append(RestoreTarget.KeyToDelete(stored)) }
            case .ignored: break
            }
        }
        var table = Table("change", "keys", "examples")
        table.add("create", String(survey.index.unseenCount), "")
        table.add(mode == .keep ? "skip (different)" : "overwrite", String(different.count), different.description)
        if mode == .replace { table.add("delete", String(extra.count), extra.description) }
        table.add("none", String(same), "")
        return (table, different, keysToDelete)
    }

    /// Deletes the keys that the snapshot does not have, and adds their number to `deleted`.
    func deleteExtraKeys(counting deleted: inout Int) async throws {
        var extra: [RestoreTarget.KeyToDelete] = []
        try await scan { if $1 == .extra { extra.append(RestoreTarget.KeyToDelete($0)) } }
        try await delete(extra, counting: &deleted)
    }

    func delete(_ keys: [RestoreTarget.KeyToDelete], counting deleted: inout Int) async throws {
        try await RestoreTarget.forEachConcurrently(keys) { [target] in
            try await target.delete($0)
        } done: {
            if $1 { deleted += 1 }
        }
    }

    /// Reads the keys back, and records in `counts` the keys that another client has changed.
    func verify(_ counts: inout RestoreCounts, source: RestoreSource) async throws {
        func report(_ entry: ImportEntry) {
            counts.concurrentlyChangedKeys.add(entry.key)
            if let record = RedisRecord(entry) { counts.corruptDatabases.insert(record.database) }
        }
        try await scan { stored, comparison in
            if comparison == .different || comparison == .extra && mode == .replace { report(stored.entry) }
        }
        let now: UInt64 = WallClock.milliseconds()
        let missing: Int = survey.index.missingCount(now: now)
        let total: Int = counts.concurrentlyChangedKeys.count + missing
        if missing > 0, source.canRewind {
            try source.rewind()
            while let frame = try source.next() {
                for saved in frame where survey.index.isMissing(saved.key, now: now) { report(ImportEntry(saved)) }
            }
        }
        // The snapshot's index stores only hashes of keys. If the snapshot came from a pipe, it cannot be read again,
        // so the missing keys can be counted but not named.
        counts.concurrentlyChangedKeys.count = total
    }

    private func scan(_ visit: (RestoreTarget.StoredEntry, SnapshotIndex.Comparison) -> Void) async throws {
        survey.index.beginScan()
        guard let prefix = mode == .replace ? survey.keyPrefix : survey.commonPrefix else { return }
        let bar = ProgressBar()
        defer { bar.erase() }
        var count: UInt64 = 0
        try await target.scan(prefix) { stored in
            if survey.covers(stored.entry) { visit(stored, compare(stored.entry)) }
            count += 1
            bar.show("comparing", count, of: 0)
        }
    }

    private func compare(_ entry: ImportEntry) -> SnapshotIndex.Comparison {
        if let record = RedisRecord(entry) {
            if record.role == .deduplication { return .ignored }
            if record.role == .root, redis?.pausedDatabases.contains(record.database) == true { return .ignored }
        }
        return survey.index.compare(entry)
    }
}
