import ArgumentParser
import FoundationEssentials
import KVProtocols
import KVServer
import KVSnapshot

extension SnapshotReader {
    /// Visits the records with a prefix that are not tombstones, and verifies the rest of the snapshot.
    fileprivate mutating func forEach(withPrefix prefix: [UInt8], _ visit: (SnapshotRecord) -> Void) throws {
        while let frame = try next() {
            for saved in frame where saved.key.hasPrefix(prefix) && !saved.record.isTombstone { visit(saved) }
        }
    }
}

/// `kv snapshot ls`
struct ListSnapshot: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ls", abstract: "List the keys of a snapshot in order.",
        discussion: "Needs no cluster. Includes the keys that have expired since.", aliases: ["list"])

    @Argument(help: "The snapshot file, or - for standard input.", completion: .file()) var file: String
    @OptionGroup var selection: PrefixOptions

    func run() throws {
        var reader = try SnapshotReader(read: SnapshotInput(file).read)
        var keys: [Key] = []
        try reader.forEach(withPrefix: reader.head.effectivePrefix(selection.prefix)) { keys.append($0.key) }
        if keys.isEmpty { Output.note("warning: no key of the snapshot matches") }
        Terminal.write(keys.sorted().flatMap { Output.row([$0.bytes]) })
    }
}

/// `kv snapshot get`
struct GetFromSnapshot: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Print the value of a key in a snapshot.",
        discussion: "Needs no cluster. Exits with status 3 if the snapshot does not have the key.")

    @Argument(help: "The snapshot file, or - for standard input.", completion: .file()) var file: String
    @Argument(help: "The key.") var key: String

    func run() throws {
        var reader = try SnapshotReader(read: SnapshotInput(file).read)
        let bytes = Array(key.utf8)
        var found: SnapshotRecord?
        try reader.forEach(withPrefix: bytes) { if $0.key.bytes == bytes { found = $0 } }
        guard let found, let value = found.record.value else {
            throw CommandFailure(.notFound, "the snapshot has no key \(ImportReport.quoted(bytes))")
        }
        if !found.isLive(at: WallClock.milliseconds()) { Output.note("this value has expired, so a restore skips it") }
        Terminal.write(Output.value(Output.field(value, of: key)))
    }
}

/// `kv snapshot diff`
struct DiffSnapshot: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "diff", abstract: "List the keys that have changed in the cluster since a snapshot.",
        discussion: """
            Each line has a change and a key. The changes are added, deleted, expired, changed (another value) and \
            ttl (only another expiry). Exits with status 0 whether or not there are any.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    @Argument(help: "The snapshot file, or - for standard input.", completion: .file()) var file: String
    @OptionGroup var selection: PrefixOptions

    func run() async throws {
        var reader = try SnapshotReader(read: SnapshotInput(file).read)
        guard reader.head.undo == nil else {
            throw CommandFailure(.error, "this is an undo file; compare it with `kv undo --dry-run FILE`")
        }
        let prefix: [UInt8] = try reader.head.effectivePrefix(selection.prefix)
        let cluster = try await RestoreTarget(
            target, temporaryDirectory: TargetOptions.environmentVariable("TMPDIR") ?? "/tmp")
        var saved: [Key: (valueHash: Int, expiresAt: UInt64)] = [:]
        try reader.forEach(withPrefix: prefix) {
            saved[$0.key] = (SnapshotIndex.hash($0.record.value ?? []), $0.record.expiresAt)
        }
        if saved.isEmpty { Output.note("warning: no key of the snapshot matches") }
        var (changes, sameCount): ([(key: Key, change: String)], Int) = ([], 0)
        try await cluster.scan(prefix) { stored in
            let entry: ImportEntry = stored.entry
            switch saved.removeValue(forKey: entry.key) {
            case nil: changes.append((entry.key, "added"))
            case let old? where old.valueHash != SnapshotIndex.hash(entry.value): changes.append((entry.key, "changed"))
            case let old? where old.expiresAt != entry.expiresAt: changes.append((entry.key, "ttl"))
            default: sameCount += 1
            }
        }
        let now: UInt64 = WallClock.milliseconds()
        for (key, old) in saved {
            changes.append((key, old.expiresAt != 0 && old.expiresAt <= now ? "expired" : "deleted"))
        }
        changes.sort { $0.key < $1.key }
        if output.output == .json {
            let rows: [[String: String]] = changes.map { ["key": $0.key.description, "change": $0.change] }
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            Terminal.write(Output.json(Array(try encoder.encode(["changes": rows]))))
        } else {
            Terminal.write(changes.flatMap { Output.row([Array($0.change.utf8), $0.key.bytes]) })
        }
        Output.note(
            "\(counted(changes.count, "difference")) since \(reader.head.createdText), \(counted(sameCount, "key")) unchanged"
        )
    }
}
