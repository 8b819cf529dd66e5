import KVEssentials
import KVSnapshot

/// A restore of a snapshot into a cluster, with its options.
package struct SnapshotRestore {
    package var mode = RestoreMode.strict
    /// Defaults to the prefix that the snapshot was saved with.
    package var prefix: String?
    package var key: String?
    /// Numbers and ranges, as in `0-3,7`.
    package var partitions: String?
    /// With `nil`, tokens are restored if the restore is not limited, and the cluster shares a token with the snapshot.
    package var restoresTokens: Bool?
    /// Whether lost `partitions` are restored even from a snapshot that cannot have their keys.
    package var acceptsLostPartitions = false
    /// A ballot counter that the cluster's new versions must exceed.
    package var aboveCounter: UInt64?
    /// Whether only the plan is needed, which requires no write permission.
    package var isDryRun = false
    package var temporaryDirectory: String = ProcessEnvironment.temporaryDirectory

    private let input: SnapshotInput
    private let context: TransferContext

    package init(_ input: SnapshotInput, into context: TransferContext) {
        self.input = input
        self.context = context
    }

    /// Verifies the whole snapshot, and compares it with the cluster. Writes nothing.
    package func prepare() async throws -> Restore {
        let cluster = try await RestoreTarget(context, temporaryDirectory: temporaryDirectory)
        if !cluster.backupSupport.mayRaiseVersions {
            let need: String =
                "a restore needs a token with write permission for all keys, to raise the versions above those of old "
                + "ETags and fencing tokens"
            guard isDryRun else { throw TransferError(.error, "nothing was changed, because \(need)") }
            context.warn(need)
        }
        let selection = try partitions.map {
            try PartitionSelection($0, partitionCount: cluster.backupSupport.partitions)
        }
        let source = try RestoreSource(input, temporaryDirectory: temporaryDirectory, report: context.report)
        var scope = RestoreScope(
            prefix: try effectivePrefix(of: source.head), isOneKey: key != nil, partitions: selection)
        try await checkLosses(source.head, cluster, &scope)
        // Restoring some keys should not change who has access.
        let isLimited: Bool = key ?? prefix ?? partitions != nil || !source.head.prefix.isEmpty
        let tokens = try await TokenRestore(
            source.head.tokens, into: cluster, flag: restoresTokens ?? (isLimited ? false : nil))
        // Writes that followed the recovery of lost partitions must survive.
        return try await Restore(
            source, into: cluster, scope, mode: mode == .strict && partitions != nil ? .keep : mode,
            aboveCounter: aboveCounter, tokens: tokens, isDryRun: isDryRun)
    }

    /// Keeps a snapshot that lacks lost partitions from passing for their backup.
    private func checkLosses(_ head: SnapshotHead, _ cluster: RestoreTarget, _ scope: inout RestoreScope) async throws {
        if let lost = head.lostPartitions {
            context.warn("the snapshot's cluster had lost the keys of its partitions \(Wording.ranges(lost))")
        }
        guard scope.prefix.isEmpty, let gap = await PartitionLoss.fetch(through: context)?.gap(in: head)
        else { return }
        let selected: Set<Int> = scope.partitions?.selectedPartitions ?? Set(0..<cluster.backupSupport.partitions)
        guard !selected.isDisjoint(with: gap.partitions) else { return }
        guard partitions == nil || acceptsLostPartitions else {
            throw TransferError(
                .error,
                "nothing was changed: \(gap.message). Use one of this cluster from before the loss, or add --force")
        }
        context.warn(gap.message)
        if !acceptsLostPartitions { scope.auditedPartitions = selected.subtracting(gap.partitions) }
    }

    private func effectivePrefix(of head: SnapshotHead) throws(TransferError) -> [UInt8] {
        guard mode != .replace || head.undo == nil else {
            throw TransferError(.error, "cannot use --replace with an undo file; use `kv undo` or --overwrite")
        }
        guard mode != .replace || head.source == .cluster else {
            throw TransferError(
                .error,
                "cannot use --replace with a snapshot of one node, because it would delete the keys of other nodes; "
                    + "use --overwrite, or restore into a new cluster")
        }
        if let key { return Array(key.utf8) }
        return try head.effectivePrefix(prefix)
    }
}
