import ArgumentParser
import KVClient

/// `kv del`
struct Delete: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "del", abstract: "Delete a key, or all keys with a prefix.",
        discussion: """
            Deleting a key that does not exist succeeds.

            With --prefix or --all, prints the number of deleted keys. They are not deleted atomically, and keys that \
            are written at the same time may remain. If the command fails partway, it exits with status 6; run it \
            again to delete the rest.

            The internal records of a Redis database are deleted only with their collection or the whole database, \
            and are not counted.
            """,
        aliases: ["delete", "rm"]
    )

    @OptionGroup var target: TargetOptions
    @OptionGroup var internalRecords: InternalRecordOptions

    @Option(help: ArgumentHelp("Delete only if the key has this version.", valueName: "version"))
    var ifVersion: String?

    @Option(help: "Send the request to this node.")
    var node: String?

    @Option(help: "Delete all keys with this prefix.")
    var prefix: String?

    @Flag(help: "Allow an empty or omitted prefix, which deletes every key in the cluster.")
    var all = false

    @Flag(help: "Print the number of keys with the prefix without deleting them.")
    var dryRun = false

    @Argument(help: "The key.") var key: String?

    func validate() throws {
        if key != nil {
            guard prefix != nil || all || dryRun else { return }
            throw ValidationError("a key cannot be combined with --prefix, --all or --dry-run")
        }
        guard prefix != nil || all else { throw ValidationError("specify a key, or --prefix to delete several keys") }
        guard prefix != "" || all else { throw ValidationError("the prefix is empty; to delete every key, add --all") }
        guard ifVersion == nil else { throw ValidationError("--if-version applies only to a single key") }
    }

    func run() async throws {
        let reader: KeyReader = KeyReader(target, node: node)
        guard let key else {
            var deletion: PrefixDeletion = PrefixDeletion(reader, prefix: prefix ?? "")
            let count: Int =
                internalRecords.treatsAsOrdinaryKeys
                ? try await PrefixRequest(reader: reader, prefix: prefix).delete(all: all, dryRun: dryRun)
                : try await deletion.run(isDryRun: dryRun)
            Output.line(String(count))
            if dryRun { Output.note("dry run: no keys were deleted") }
            return
        }
        if !internalRecords.treatsAsOrdinaryKeys {
            let writeGuard: RedisWriteGuard = RedisWriteGuard(reader: reader)
            try await writeGuard.rejectInternalRecord(key)
            if try await writeGuard.deleteLargeCollection(key, ifVersion: ifVersion) { return }
        }
        let headers = ifVersion.map { [("if-match", "\"\($0)\"")] } ?? []
        _ = try await reader.client.request(.delete, try target.pathForKey(key, [("node", node)]), headers: headers)
    }
}
