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
    @OptionGroup var undo: UndoOptions

    @Option(help: ArgumentHelp("Delete only if the key has this version.", valueName: "version"))
    var ifVersion: String?

    @Option(help: "Send the request to this node.")
    var node: String?

    @Option(help: "Delete all keys with this prefix.")
    var prefix: String?

    @Flag(help: "Delete every key in the cluster, unless --prefix is given.")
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
        try PrefixOptions.rejectEmpty(prefix, advice: "to delete every key, use --all without --prefix")
        guard ifVersion == nil else { throw ValidationError("--if-version applies only to a single key") }
    }

    func run() async throws {
        let context: TransferContext = try target.context(
            node: node, writesInternalRecords: internalRecords.treatsAsOrdinaryKeys)
        if let key { return try await delete(key, context) }
        guard !dryRun else {
            Output.line(String(try await deletePrefix(context)))
            return Output.note("dry run: no keys were deleted")
        }
        try await undo.run(["del"] + (prefix.map { ["--prefix", $0] } ?? ["--all"]), context, target) { recorder in
            guard let recorder else { return Output.line(String(try await deletePrefix(context))) }
            var deletion = UndoablePrefixDeletion(recorder, prefix: prefix ?? "")
            Output.line(String(try await deletion.run { try await deletePrefix(context) }))
        }
    }

    private func deletePrefix(_ context: TransferContext) async throws -> Int {
        var deletion = PrefixDeletion(context, prefix: prefix ?? "")
        return internalRecords.treatsAsOrdinaryKeys
            ? try await PrefixRequest(context: context, prefix: prefix).delete(all: all, dryRun: dryRun)
            : try await deletion.run(isDryRun: dryRun)
    }

    private func delete(_ key: String, _ context: TransferContext) async throws {
        let writeGuard: RedisWriteGuard? =
            internalRecords.treatsAsOrdinaryKeys ? nil : RedisWriteGuard(context: context)
        let path: String = try target.pathForKey(key, [("node", node)])
        let condition: UndoableWrite.Headers = ifVersion.map { [("if-match", "\"\($0)\"")] } ?? []
        func send(_ condition: UndoableWrite.Headers) async throws -> ServerResponse {
            try await context.request(.delete, path, headers: condition)
        }
        try await undo.run(["del", key], context, target) { recorder in
            let write: UndoableWrite? = recorder.map { UndoableWrite(recorder: $0, key: key, condition: condition) }
            if try await write?.run(after: { _ in nil }, send: send) != nil { return }
            if try await writeGuard?.deleteLargeCollection(key, ifVersion: ifVersion) == true { return }
            _ = try await send(condition)
        }
    }
}
