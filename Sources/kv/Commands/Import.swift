import ArgumentParser
import KVClient

/// `kv import`
struct Import: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Import keys from Redis, or from an etcd, Consul or kv export.",
        discussion: """
            Detects and reads the output of these commands, in UTF-8:

              etcdctl get "" --prefix -w json
              consul kv export
              kv export

            With redis://[USER:PASSWORD@]HOST[:PORT][/DB], or rediss:// for TLS, it copies strings, hashes, lists, \
            sets, sorted sets and stream entries with their TTLs from a running server into a Redis database of \
            the cluster. Without /DB, it copies all numbered databases. For a Redis Cluster, give the URLs of all \
            masters.

            Nothing is written if entries would change their meaning, as with etcd leases or Consul flags. The error \
            explains what to do.

            Existing keys keep their values unless --overwrite is set. If any differ from the source, the command \
            lists them and exits with status 4. It also lists the entries that cannot be stored, imports the rest \
            and exits with status 1. An import is not atomic; to resume one, run the same command again.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var internalRecords: InternalRecordOptions
    @OptionGroup var undo: UndoOptions

    @Flag(help: "Replace the values and expiry times of existing keys.")
    var overwrite = false

    @Flag(help: "Check the source and compare it with the cluster, without writing.")
    var dryRun = false

    @Flag(help: "Accept an input without any text, which `kv export` writes if it finds no keys.")
    var allowEmpty: Bool = false

    @Option(
        name: .customLong("lease-ttl"),
        help: .duration("The TTL for keys that had an etcd lease. Required if there are any."))
    var leaseTTL: DurationArgument<Seconds>?

    @OptionGroup(title: "Redis options") var redis: RedisImportOptions

    @Argument(help: "The export file, - for standard input, or a Redis URL.", completion: .file()) var file: String

    @Argument(help: ArgumentHelp("The other masters of a Redis Cluster.", valueName: "url"))
    var otherMasters: [String] = []

    func validate() throws {
        if leaseTTL?.milliseconds == 0 { throw ValidationError("--lease-ttl must be greater than 0") }
        guard RedisImportOptions.isURL(file) else {
            guard otherMasters.isEmpty else { throw ValidationError("specify one file, or concatenate them with cat") }
            guard redis.isEmpty else { throw ValidationError("the Redis options require a redis:// source") }
            return
        }
        guard leaseTTL == nil, target.url == nil, target.requestedTimeout == nil else {
            throw ValidationError("--url, --timeout and --lease-ttl do not apply to a Redis source; use --to")
        }
    }

    func run() async throws {
        let context = try target.context(writesInternalRecords: true)
        guard !dryRun else { return try await run(context, recorder: nil) }
        try await undo.run(
            ["import"] + (overwrite ? ["--overwrite"] : []) + [file], context, target, replacesValues: overwrite
        ) {
            try await run(context, recorder: $0)
        }
    }

    private func run(_ context: TransferContext, recorder: UndoRecorder?) async throws {
        if RedisImportOptions.isURL(file) {
            try await recorder?.giveUp(UndoRecorder.redis)
            return try await redis.run(from: [file] + otherMasters, overwrites: overwrite, isDryRun: dryRun)
        }
        var keyImport = KeyImport(try openInput(), into: context)
        (keyImport.overwrites, keyImport.isDryRun, keyImport.allowsEmptyInput) = (overwrite, dryRun, allowEmpty)
        keyImport.treatsRecordsAsKeys = internalRecords.treatsAsOrdinaryKeys
        keyImport.leaseTTLMilliseconds = leaseTTL.map { UInt64($0.milliseconds) }
        try await keyImport.run(recorder: recorder)
    }

    private func openInput() throws -> SnapshotInput {
        do { return try SnapshotInput(file) } catch var failure {
            if file.hasPrefix("@") { failure.message += "; unlike consul, kv import takes the file name without @" }
            throw failure
        }
    }
}
