import ArgumentParser
import KVEssentials
import KVProtocols
import KVSnapshot

/// `kv snapshot restore`
struct RestoreSnapshot: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Restore a snapshot into a running cluster of any size or backend.",
        discussion: """
            Existing keys keep their values unless --overwrite or --replace is set. If any differ from the snapshot, \
            the command reports them and exits with status 4. --replace also deletes the keys that the snapshot does \
            not have, and only prints its changes unless you add --yes. To resume an interrupted restore, run the same \
            command again.

            Writes are conditional, and are retried if their outcome is unknown. If another client changes a key \
            during the restore, the command reports it and exits with status 4. Only a corrupt key is overwritten \
            unconditionally; if that outcome is unknown, the command exits with status 6. Keys that the cluster \
            rejects are listed, the others are restored, and the status is 1.

            Restored keys keep their expiry times and get new versions, higher than those of the original cluster. \
            The whole snapshot is verified before the first write, unless it is read from a pipe without --replace. \
            Transactions are complete only when the restore has finished. Until then, the Redis databases being \
            restored return LOADING.
            """)

    @OptionGroup var target: TargetOptions

    @Flag(help: "Overwrite existing keys, possibly including concurrent writes by other clients.")
    var overwrite = false

    @Flag(help: "Make the cluster, or the prefix, equal to the snapshot: overwrite its keys and delete all others.")
    var replace = false

    @Flag(help: "Apply the changes of --replace.")
    var yes = false

    @Flag(help: "Check the restore and print its changes without applying them.")
    var dryRun = false

    @Flag(
        inversion: .prefixedNo,
        help: "Add the snapshot's tokens and revocations. By default, only if the cluster shares a token with it.")
    var tokens: Bool?

    @Option(help: "Restore only keys with this prefix. Defaults to the prefix that the snapshot was saved with.")
    var prefix: String?

    /// An array, because the parser would otherwise drop all but the last value without an error.
    @Option(
        name: .customLong("key"), help: "Restore only this key. Exits with status 3 if the snapshot does not have it.")
    var keys: [String] = []

    private var key: String? { keys.first }

    @Option(
        help: ArgumentHelp(
            "Restore only keys in these partitions, such as the ones that `kv recover` has lost.", valueName: "0-3,7"))
    var partitions: String?

    @Flag(help: "Restore lost --partitions even from a snapshot of another cluster, or from after their loss.")
    var force = false

    @Option(
        help: ArgumentHelp(
            "Also raise versions above those of the cluster that issued this version.", valueName: "version"))
    var above: String?

    @Option(
        help: ArgumentHelp("Where to buffer a pipe, and partitions over 32 MiB. Defaults to TMPDIR.", valueName: "dir"),
        completion: .directory)
    var tempDir: String?

    @Argument(help: "The snapshot file, or - for standard input.", completion: .file()) var file: String

    func validate() throws {
        if let above, KVProtocols.Version(above) == nil {
            throw ValidationError("--above needs a version, such as 2.3.4")
        }
        try PrefixOptions.rejectEmpty(prefix, advice: "to restore every key, omit --prefix")
        guard keys.count <= 1 else { throw ValidationError("--key takes one key; run the command once for each") }
        guard key != "" else { throw ValidationError("the key is empty, possibly because a variable is unset") }
        guard key == nil || prefix == nil && partitions == nil else {
            throw ValidationError("--key cannot be combined with --prefix or --partitions")
        }
        guard replace || !yes else { throw ValidationError("--yes applies only to --replace") }
    }

    func run() async throws {
        let input = try SnapshotInput(file)
        let temporaryDirectory: String = tempDir ?? TargetOptions.environmentVariable("TMPDIR") ?? "/tmp"
        let cluster = try await RestoreTarget(target, temporaryDirectory: temporaryDirectory)
        let source = try RestoreSource(input, temporaryDirectory: temporaryDirectory)
        let selection = try partitions.map {
            try PartitionSelection($0, partitionCount: cluster.backupSupport.partitions)
        }
        // Without `--tokens`, a restore that is limited by `--prefix` or `--partitions` acts like `--no-tokens`,
        // because restoring some keys should not change who has access.
        let tokenPlan = try await SnapshotTokens(target).plan(
            source.head.tokens, tokensFlag: tokens ?? (key ?? prefix ?? partitions).map { _ in false })
        let survey = SnapshotSurvey(
            keyPrefix: try effectivePrefix(of: source.head), isOneKey: key != nil, partitions: selection)
        try await checkLosses(source.head, cluster, survey)
        let restore = Restore(
            source, into: cluster, mode: replace ? .replace : overwrite ? .overwrite : .keep, survey, tokens: tokenPlan)
        guard dryRun || replace && !yes else {
            return try await restore.run(aboveCounter: above.flatMap { KVProtocols.Version($0) }?.ballot.counter)
        }
        let failure: CommandFailure? = try await restore.preview()
        if dryRun { Output.note("dry run: nothing was changed") }
        if let failure { throw failure }
        // A script must not mistake the plan for a completed restore.
        guard dryRun else { throw CommandFailure(.error, "nothing was changed; to apply these changes, add --yes") }
    }

    /// Keeps a snapshot that lacks lost partitions from passing for their backup.
    private func checkLosses(_ head: SnapshotHead, _ cluster: RestoreTarget, _ survey: SnapshotSurvey) async throws {
        if let lost = head.lostPartitions {
            Output.note("warning: the snapshot's cluster had lost the keys of its partitions \(Wording.ranges(lost))")
        }
        guard survey.keyPrefix.isEmpty, let gap = await PartitionLoss.fetch(through: cluster.client)?.gap(in: head)
        else { return }
        let selected: Set<Int> = survey.partitions?.selectedPartitions ?? Set(0..<cluster.backupSupport.partitions)
        guard !selected.isDisjoint(with: gap.partitions) else { return }
        guard partitions == nil || force else {
            throw CommandFailure(
                .error,
                "nothing was changed: \(gap.message). Use one of this cluster from before the loss, or add --force")
        }
        Output.note("warning: \(gap.message)")
        if !force { survey.auditedPartitions = selected.subtracting(gap.partitions) }
    }

    private func effectivePrefix(of head: SnapshotHead) throws(CommandFailure) -> [UInt8] {
        guard !replace || head.undo == nil else {
            throw CommandFailure(.error, "cannot use --replace with an undo file; use `kv undo` or --overwrite")
        }
        guard !replace || head.source == .cluster else {
            throw CommandFailure(
                .error,
                "cannot use --replace with a snapshot of one node, because it would delete the keys of other nodes; "
                    + "use --overwrite, or restore into a new cluster")
        }
        if let key { return Array(key.utf8) }
        return try head.effectivePrefix(prefix)
    }
}
