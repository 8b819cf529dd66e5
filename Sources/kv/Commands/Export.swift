import ArgumentParser
import KVClient
import KVHTTP
import KVProtocols
import KVSystem

/// `kv export`
struct Export: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export", abstract: "Export keys as JSON Lines.",
        discussion: """
            Writes one object per key, in key order, for `kv import` or other tools. Its fields are "key", "value", \
            "encoding" if the value is in base64, and "expires_at" in milliseconds since 1970 if the key expires.

            An export is not a point-in-time copy. For backups, use `kv snapshot save`. The exception is a Redis \
            database: it is read as of one moment, with the internal records that an import needs.
            """)

    /// The size of the largest value that is exported as text; larger values use base64. As text with JSON escapes, a
    /// larger value could exceed the entry size limit of `kv import`.
    private static let maximumTextValueBytes = 16 << 20

    @OptionGroup var target: TargetOptions
    @OptionGroup var internalRecords: InternalRecordOptions

    @Option(help: "Export only keys with this prefix.")
    var prefix: String?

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
            let count = try await export(to: output)
            try output.finish()
            Output.note("\(counted(count, "key")) exported" + (file == "-" ? "" : " to \(file)"))
        } catch {
            output.abandon()
            throw error
        }
    }

    private func export(to output: SnapshotOutput) async throws -> UInt64 {
        let isTerminal = file == "-" && Terminal.Stream.output.isTerminal
        let bar = ProgressBar()
        defer { bar.erase() }
        var count: UInt64 = 0
        var buffer: [UInt8] = []
        func add(_ entry: ImportEntry) throws {
            buffer += Output.json(Self.jsonLine(entry), isTerminal: isTerminal)
            count += 1
            guard buffer.count >= 64 << 10 else { return }
            try output.write(buffer)
            buffer.removeAll(keepingCapacity: true)
            if !isTerminal { bar.show("exporting", count, of: 0) }
        }
        let reader: KeyReader = KeyReader(target)
        var redisExport: RedisRecordExport = RedisRecordExport(
            reader, prefix: prefix ?? "", temporaryDirectory: output.temporaryDirectory)
        for try await listedEntry in try await reader.client.makeStoreClient().entries(prefix ?? "") {
            let entry: ImportEntry = ImportEntry(
                key: Key(unchecked: Array(listedEntry.key.utf8)), value: listedEntry.value,
                expiresAt: listedEntry.expiresAt ?? 0)
            if internalRecords.treatsAsOrdinaryKeys {
                try add(entry)
            } else {
                try await redisExport.export(entry, to: add)
            }
        }
        try output.write(buffer)
        return count
    }

    private static func jsonLine(_ entry: ImportEntry) -> [UInt8] {
        var json = JSONWriter()
        json.beginObject()
        json.name("key")
        json.string(utf8: entry.key.bytes)
        if entry.value.count > maximumTextValueBytes {
            json.value(Base64.encode(entry.value))
            json.name("encoding")
            json.string("base64")
        } else {
            json.value(entry.value)
        }
        if entry.expiresAt != 0 {
            json.name("expires_at")
            json.integer(entry.expiresAt)
        }
        json.endObject()
        return json.finishBytes()
    }
}
