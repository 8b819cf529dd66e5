import ArgumentParser
import KVClient

/// `kv import`
struct Import: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Import keys from an etcd, Consul or kv export.",
        discussion: """
            Detects and reads the output of these commands, in UTF-8 or UTF-16:

              etcdctl get "" --prefix -w json
              consul kv export
              kv export

            Existing keys keep their values unless --overwrite is set. If any differ from the file, the command \
            lists them and exits with status 4. It also lists the entries that cannot be stored, imports the rest \
            and exits with status 1. An import is not atomic; to resume one, run the same command again.
            """)

    @OptionGroup var target: TargetOptions

    @Flag(help: "Replace the values and expiry times of existing keys.")
    var overwrite = false

    @Flag(help: "Check the file and compare it with the cluster, without writing.")
    var dryRun = false

    @Option(
        name: .customLong("lease-ttl"),
        help: .duration("The TTL for keys that had an etcd lease. By default they do not expire."))
    var leaseTTL: DurationArgument<Seconds>?

    @Argument(help: "The export file, or - for standard input.", completion: .file()) var file: String

    func validate() throws {
        if leaseTTL?.milliseconds == 0 { throw ValidationError("--lease-ttl must be greater than 0") }
    }

    func run() async throws {
        let text = try TextInput(read: SnapshotInput(file).read)
        var source = ExportReader(
            JSONStream(text, name: file == "-" ? "standard input" : file),
            leaseMilliseconds: leaseTTL.map { UInt64($0.milliseconds) })
        let client = target.client()
        // A wrong address must not be retried like an outage.
        _ = try await client.request(.get, "/whoami")
        let writer = ImportWriter(store: try await client.store(), overwrites: overwrite, isDryRun: dryRun)
        let report = ImportReport(isDryRun: dryRun)
        defer { report.printTotals() }
        try await Importer.run(&source, writer, report)
        try report.requireComplete()
    }
}
