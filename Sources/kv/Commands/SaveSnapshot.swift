import ArgumentParser
import FoundationEssentials
import KVEssentials
import KVProtocols
import KVServer
import KVSnapshot
import KVStorage

/// `kv snapshot save`
struct SaveSnapshot: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "save", abstract: "Save a snapshot of a cluster, a node or a stopped node's data directory.",
        discussion: """
            A cluster snapshot is the state of all keys at one moment, so it never contains part of a \
            transaction. Writes continue while it is saved. With an admin token and without --prefix, it also \
            contains the hashes of the cluster's tokens, and their revocations.

            With --node, the snapshot contains that node's replicas. With --data-dir, it contains a stopped node's \
            records, including tombstones and versions. Both can be stale and contain parts of transactions.
            """)

    @OptionGroup var target: TargetOptions

    @Option(help: "Save only this node's replicas.")
    var node: String?

    @Option(
        name: .customLong("data-dir"),
        help: ArgumentHelp("Save this data directory of a stopped node.", valueName: "dir"), completion: .directory)
    var folder: String?

    @Option(help: ArgumentHelp("A backend option for --data-dir. Can be repeated.", valueName: "name=value"))
    var option: [String] = []

    @Option(help: .plugin("The backend's shared library, if --data-dir belongs to a plugin."), completion: .file())
    var plugin: String?

    @Option(help: "Save only keys with this prefix.")
    var prefix: String?

    @Option(
        help: ArgumentHelp(
            "Where to put temporary files. Defaults to the file's directory, or TMPDIR for a pipe.",
            valueName: "dir"), completion: .directory)
    var tempDir: String?

    @Flag(help: "Overwrite the file if it exists, unless the new snapshot is incomplete.")
    var force = false

    @Argument(help: "The file to write, or - for standard output.", completion: .file()) var file: String

    func validate() throws {
        try PrefixOptions.rejectEmpty(prefix)
        if folder == nil, plugin != nil { throw ValidationError("--plugin requires --data-dir") }
        if folder != nil, node != nil || prefix != nil {
            throw ValidationError(
                "--data-dir saves the whole directory and cannot be combined with --node or --prefix")
        }
    }

    func run() async throws {
        guard file != "-" || !Terminal.Stream.output.isTerminal else {
            throw ValidationError("cannot write a binary snapshot to a terminal; specify a file or redirect the output")
        }
        let output = try SnapshotOutput(file, replacing: force)
        let end: SnapshotEnd = try await save(to: output)
        if prefix != nil, end.records == 0 { Output.note("warning: no key has this prefix") }
        Output.note(
            """
            \(counted(end.records, "record")), \(end.bytes) bytes of keys and values, content \
            \(String(end.content, radix: 16))
            """)
    }

    private func save(to output: SnapshotOutput) async throws -> SnapshotEnd {
        do {
            guard let folder else {
                return try await SnapshotSave(target.context(node: node), prefix: prefix, temporaryDirectory: tempDir)
                    .run(to: output)
            }
            let end: SnapshotEnd = try saveDirectory(folder, to: output)
            try output.finish()
            return end
        } catch {
            output.abandon()
            throw error
        }
    }

    private func saveDirectory(_ path: String, to output: SnapshotOutput) throws -> SnapshotEnd {
        let (location, partitions) = try BackendLocation.readExisting(path)
        let head = SnapshotHead(source: .folder, name: location.path, createdAt: WallClock.milliseconds())
        var writer = try SnapshotWriter(head, write: output.write)
        let bar = ProgressBar()
        defer { bar.erase() }
        try DirectoryOwner.creatingFiles(asOwnerOf: location.path) {
            try location.conversionLocation(options: BackendOption.parse(option, plugin: plugin)).records(partitions) {
                page in
                for (key, record) in page { try writer.add(key, record) }
                bar.show("saving", writer.counts.records, of: 0)
            }
        }
        return try writer.finish()
    }
}
