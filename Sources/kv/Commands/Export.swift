import ArgumentParser

/// `kv export`
struct Export: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export", abstract: "Export keys as JSON Lines.",
        discussion: """
            Writes one object per key, in key order, for `kv import` or other tools. Its fields are "key", "value", \
            "encoding" if the value is in base64, and "expires_at" in milliseconds since 1970 if the key expires.

            An export is the cluster's state at one moment. It includes the internal records that the import of a \
            Redis database needs. For backups, use `kv snapshot save`, whose files have checksums.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var internalRecords: InternalRecordOptions

    @Option(help: "Export only keys with this prefix.")
    var prefix: String?

    @Option(
        help: ArgumentHelp(
            "Where to sort a large export. Defaults to the file's directory, or TMPDIR for a pipe.", valueName: "dir"),
        completion: .directory)
    var tempDir: String?

    @Flag(help: "Overwrite the file if it exists.")
    var force = false

    @Argument(help: "The file to write, or - for standard output.", completion: .file()) var file = "-"

    func validate() throws {
        try PrefixOptions.rejectEmpty(prefix)
        if file.hasSuffix("/") { throw ValidationError("\(file) is not a file name; to select keys, use --prefix") }
    }

    func run() async throws {
        let output = try SnapshotOutput(file, replacing: force)
        do {
            var export = KeyExport(try target.context(), prefix: prefix)
            export.temporaryDirectory = tempDir
            export.treatsRecordsAsKeys = internalRecords.treatsAsOrdinaryKeys
            if file == "-", Output.isTerminal {
                export.showsProgress = false
                export.formatLine = { Output.json($0) }
            }
            let count = try await export.run(to: output)
            Output.note("\(counted(count, "key")) exported" + (file == "-" ? "" : " to \(file)"))
        } catch {
            output.abandon()
            throw error
        }
    }
}
