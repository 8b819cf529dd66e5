import KVEssentials
import KVProtocols
import KVSnapshot

/// A restore whose snapshot is verified and whose changes are planned. Nothing is written before `run`.
package final class Restore {
    let source: RestoreSource
    let target: RestoreTarget
    let rules: RestoreRules
    let survey: SnapshotSurvey
    let redis: RedisRestore
    let tokens: TokenRestore
    /// A message for each Redis database that the restore leaves unchanged.
    let skippedDatabases: [String]
    /// The differences that the restore has to resolve.
    let comparison: RestoreComparison
    /// A ballot counter of the original cluster, which the cluster's new versions must exceed.
    let highestCounter: UInt64
    /// Why `run` would change nothing; `nil` if it would proceed.
    package private(set) var rejection: TransferError?
    /// Names the largest key if the cluster rejects its size.
    private var sizeProblem: String?

    private var mode: RestoreMode { rules.mode }

    /// Whether the cluster is expected to have writes that are newer than the snapshot. Once lost partitions are
    /// available again, clients can write to them before and during the restore.
    var expectsNewerWrites: Bool { mode == .keep && survey.scope.partitions != nil }

    /// - Parameter aboveCounter: a ballot counter that new versions must exceed, in addition to the snapshot's.
    init(
        _ source: RestoreSource, into target: RestoreTarget, _ scope: RestoreScope, mode: RestoreMode,
        aboveCounter: UInt64?, tokens: TokenRestore, isDryRun: Bool
    ) async throws {
        (self.source, self.target, self.tokens) = (source, target, tokens)
        var survey = try SnapshotSurvey(source, scope, target.context)
        highestCounter = max(survey.highestBallotCounter, aboveCounter ?? 0)
        let lowestNewCounter: UInt64 = try RestoreFloor.firstCounter(above: highestCounter, now: 0)
        let isOriginal: Bool = source.head.clusterID.map { $0 == target.clusterID } == true && aboveCounter == nil
        let rules = RestoreRules(
            mode: mode, restoreID: (source.head.createdAt &+ source.content) << 1 | (mode == .replace ? 1 : 0),
            lowestSafeCounter: isOriginal ? 0 : lowestNewCounter)
        var skipped: [String] = []
        func skip(_ databases: [String], because cause: (String) -> String) throws {
            guard !databases.isEmpty else { return }
            var scope: RestoreScope = survey.scope
            scope.excludedDatabases.formUnion(databases)
            skipped += databases.map { "skipped \(RedisRestore.displayName($0)), because \(cause($0))" }
            survey = try SnapshotSurvey(source, scope, target.context)
        }
        try skip(survey.incompleteDatabases) { _ in
            "the snapshot was saved while it was being restored; restore it from another snapshot"
        }
        // A key without an intact replica makes its partition unreadable, and overwriting the key repairs it.
        var comparison = try await RestoreComparison(
            target, survey, rules, skipsUnreadable: mode == .overwrite && !isDryRun)
        let redis = RedisRestore(target, scope, rules)
        // After a loss, one database that cannot be merged must not block the other keys.
        if mode == .keep, scope.partitions != nil, case let conflicts = redis.conflicts(in: comparison),
            !conflicts.isEmpty
        {
            try skip(conflicts.map(\.database)) {
                "it has changed and cannot be merged with the snapshot. To return it to the snapshot, which discards all "
                    + "newer writes to it, repeat the command with --replace --prefix \(Wording.shellQuoted($0))"
            }
            comparison = try await RestoreComparison(target, survey, rules)
        }
        (self.rules, self.survey, self.redis, self.comparison) = (rules, survey, redis, comparison)
        skippedDatabases = skipped
        try checkSnapshot()
        rejection = try await findRejection()
    }

    package var plan: RestorePlan {
        RestorePlan(
            title: "\(survey.scope.description) of cluster \(target.clusterName), from a snapshot of "
                + "\(source.head.name) created \(source.head.createdText)", changes: comparison.changes(in: mode),
            tokenChanges: tokens.changes)
    }

    /// The error that `run` would end with.
    package var expectedFailure: TransferError? {
        if let rejection { return rejection }
        let problems: [String] = skippedDatabases + [tokens.problem, sizeProblem].compactMap(\.self)
        guard problems.isEmpty else { return TransferError(.error, problems.joined(separator: "\n")) }
        guard mode == .keep, comparison.different.count > 0, !expectsNewerWrites else { return nil }
        return TransferError(
            .preconditionFailed,
            "the restore would skip \(counted(comparison.different.count, "existing key")) and can leave parts of "
                + "transactions; use --overwrite or --replace")
    }

    /// Makes the planned changes. Call it once.
    @discardableResult package func run() async throws -> RestoreCounts {
        if let rejection { throw rejection }
        return try await RestoreRun(self).run()
    }

    /// Returns an error if the mode does not resolve the differences.
    func mergeRejection(in comparison: RestoreComparison) -> TransferError? {
        let conflict: TransferError? = redis.conflictRejection(in: comparison)
        return (mode == .strict ? comparison.mergeRejection(canMerge: conflict == nil) : nil) ?? conflict
    }

    private func findRejection() async throws -> TransferError? {
        if let rejection = mergeRejection(in: comparison) { return rejection }
        if let rejection = try await redis.partialRejection(in: comparison) { return rejection }
        if let rejection = tokens.rejection { return rejection }
        sizeProblem = try await findSizeProblem()
        guard mode.isExact, let sizeProblem else { return nil }
        return TransferError(
            .error,
            "nothing was changed, because \(sizeProblem). Raise the limit, or restore the other keys with --keep or "
                + "--overwrite")
    }

    private func findSizeProblem() async throws -> String? {
        guard let size = survey.largestValue, try await target.rejectionReason(forValueSize: size) != nil else {
            return nil
        }
        // If the limit was lowered, the cluster may already have the values that exceed it.
        guard let size = try largestWrite() else { return nil }
        return try await target.rejectionReason(forValueSize: size).map {
            "the cluster would reject \(ImportReport.quoted(size.key.bytes)), the largest key: \($0)"
        }
    }

    private func largestWrite() throws -> SnapshotSurvey.ValueSize? {
        var largest: SnapshotSurvey.ValueSize?
        try source.rewind()
        while let frame = try source.next() {
            for saved in frame where saved.record.value?.count ?? 0 > largest?.length ?? 0 {
                switch survey.index[saved.key]?.finding {
                case nil, .same: continue
                case .different where !mode.overwrites: continue
                default: largest = SnapshotSurvey.ValueSize(key: saved.key, length: saved.record.value?.count ?? 0)
                }
            }
        }
        return largest
    }

    /// Only a missing `--key` is an error, because scripts restore prefixes that can be empty.
    private func checkSnapshot() throws(TransferError) {
        if source.head.isPointInTime != true,
            survey.databases.values.contains(where: { $0.largestStructureRecord != nil })
        {
            target.context.warn("the snapshot is not point-in-time, so large Redis collections in it can be corrupt")
        }
        guard survey.index.items.isEmpty, skippedDatabases.isEmpty else { return }
        let scope: RestoreScope = survey.scope
        let isLimited: Bool = !scope.prefix.isEmpty || scope.partitions != nil
        let cause: String =
            survey.deletedOrExpiredCount > 0
            ? "the matching keys are deleted or have expired"
            : scope.prefix.contains(UInt8(ascii: "*")) ? "* is not a wildcard" : "`kv snapshot ls` lists its keys"
        let message = "the snapshot has no key to restore\(isLimited ? " for \(scope.description)" : ""); \(cause)"
        if scope.isOneKey { throw TransferError(.notFound, message) }
        target.context.warn(message)
    }
}
