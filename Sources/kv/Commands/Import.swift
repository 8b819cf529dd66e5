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
            the cluster. Without /DB, it copies all numbered databases.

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
        help: .duration("The TTL for keys that had an etcd lease. By default they do not expire."))
    var leaseTTL: DurationArgument<Seconds>?

    @OptionGroup(title: "Redis options") var redis: RedisImportOptions

    @Argument(help: "The export file, - for standard input, or a Redis URL.", completion: .file()) var file: String

    func validate() throws {
        if leaseTTL?.milliseconds == 0 { throw ValidationError("--lease-ttl must be greater than 0") }
        guard RedisImportOptions.isURL(file) else {
            guard redis.isEmpty else { throw ValidationError("the Redis options require a redis:// source") }
            return
        }
        guard leaseTTL == nil, target.url == nil, target.requestedTimeout == nil else {
            throw ValidationError("--url, --timeout and --lease-ttl do not apply to a Redis source; use --to")
        }
    }

    func run() async throws {
        let reader = KeyReader(target, writesInternalRecords: true)
        guard !dryRun else { return try await run(reader, recorder: nil) }
        try await undo.run(["import"] + (overwrite ? ["--overwrite"] : []) + [file], reader, replacesValues: overwrite)
        {
            try await run(reader, recorder: $0)
        }
    }

    private func run(_ reader: KeyReader, recorder: UndoRecorder?) async throws {
        if RedisImportOptions.isURL(file) {
            try await recorder?.giveUp(UndoRecorder.redis)
            return try await redis.run(from: file, overwrites: overwrite, isDryRun: dryRun)
        }
        let sourceName: String = file == "-" ? "standard input" : file
        var source = ExportReader(
            JSONStream(try openInput(), inputName: sourceName),
            leaseTTLMilliseconds: leaseTTL.map { UInt64($0.milliseconds) })
        let client: CommandClient = reader.client
        // Send one request without retries first, so that a wrong address fails immediately instead of being retried as
        // if the cluster were down.
        _ = try await client.request(.get, "/whoami")
        let writer = ImportWriter(
            store: try await client.makeStoreClient(), overwrites: overwrite, isDryRun: dryRun, recorder: recorder)
        let report = ImportReport(isDryRun: dryRun)
        defer { report.printTotals() }
        if internalRecords.treatsAsOrdinaryKeys {
            var input = try await UndoableImport(source, recorder, writer.store)
            try await Importer.run(&input, writer, report)
            source = input.source
        } else {
            var input = try await UndoableImport(
                RedisImportGuard(source, reader, report, overwrites: overwrite), recorder, writer.store)
            if !input.source.deferredDatabases.isEmpty { try await recorder?.giveUp(UndoRecorder.redis) }
            try await Importer.run(&input, writer, report)
            for database in input.source.deferredDatabases { try await database.write(reader, writer, report) }
            source = input.source.source
        }
        guard allowEmpty || !source.isBlank else {
            throw CommandFailure(
                .error,
                "\(sourceName) is empty; check that the export succeeded, or add --allow-empty if it had no keys")
        }
        try report.requireComplete(ifEmpty: "the input has no entries; check that the export succeeded")
    }

    private func openInput() throws -> SnapshotInput {
        do { return try SnapshotInput(file) } catch var failure {
            if file.hasPrefix("@") { failure.message += "; unlike consul, kv import takes the file name without @" }
            throw failure
        }
    }
}
