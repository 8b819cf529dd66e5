import ArgumentParser
import KVEssentials
import KVProtocols
import KVSnapshot

/// `kv snapshot restore`
struct RestoreSnapshot: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Restore a snapshot into a running cluster of any size or backend.",
        discussion: """
            The restore ends in the snapshot's state, or changes nothing. If the cluster has keys that differ from \
            the snapshot's or that it lacks, the command prints them and exits with status 4. Then choose --replace, \
            --overwrite or --keep. To resume an interrupted restore, run the same command again.

            Writes are conditional, and are retried if their outcome is unknown. If another client changes a key \
            during the restore, the command reports it and exits with status 4. Only a corrupt key is overwritten \
            unconditionally; if that outcome is unknown, the command exits with status 6.

            The whole snapshot is verified before the first write. Restored keys keep their expiry times and get \
            new versions, higher than those of the original cluster, which needs write permission for all keys. \
            Transactions are complete only when the restore has finished. Until then, the Redis databases being \
            restored return LOADING.
            """)

    @OptionGroup var target: TargetOptions

    @Flag(help: "Add the missing keys, and keep existing ones. Exits with status 4 if any differ from the snapshot.")
    var keep = false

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
        help: "Add the snapshot's tokens and revocations. By default, tokens only if the cluster has one of them.")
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
            "Restore only keys in these partitions, such as those that `kv recover` has lost. Implies --keep.",
            valueName: "0-3,7"))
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
        guard !keep || !overwrite && !replace else {
            throw ValidationError("--keep cannot be combined with --overwrite or --replace")
        }
        guard replace || !yes else { throw ValidationError("--yes applies only to --replace") }
    }

    func run() async throws {
        var restore = SnapshotRestore(try SnapshotInput(file), into: try target.context())
        restore.mode = replace ? .replace : overwrite ? .overwrite : keep ? .keep : .strict
        (restore.prefix, restore.key, restore.partitions) = (prefix, key, partitions)
        (restore.restoresTokens, restore.acceptsLostPartitions) = (tokens, force)
        restore.aboveCounter = above.flatMap { KVProtocols.Version($0) }?.ballot.counter
        if let tempDir { restore.temporaryDirectory = tempDir }
        restore.isDryRun = dryRun || replace && !yes
        let planned: Restore = try await restore.prepare()
        guard restore.isDryRun || planned.rejection != nil else { return _ = try await planned.run() }
        let plan: RestorePlan = planned.plan
        Output.line(plan.title)
        plan.changes.print()
        if let changes = plan.tokenChanges { Output.line("tokens: \(changes)") }
        if dryRun { Output.note("dry run: nothing was changed") }
        if let failure = planned.expectedFailure { throw failure }
        // A script must not mistake the plan for a completed restore.
        guard dryRun else { throw CommandFailure(.error, "nothing was changed; to apply these changes, add --yes") }
    }
}
