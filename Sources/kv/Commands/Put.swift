import ArgumentParser
import FoundationEssentials
import KVClient
import KVDocuments
import KVServer
import KVSnapshot

/// `kv put`
struct Put: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Set the value of a key.",
        discussion: """
            Prints the new version once a write quorum has the value on disk.

            Put -- before a value that begins with -. Pass a file, or a value that begins with @, on standard input:

              kv put delta -- -5
              kv put logo < logo.png
              printf %s @alice | kv put owner
            """, aliases: ["set"])

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    /// `--internal` (`treatsAsOrdinaryKeys`), which skips the checks that protect the records of Redis databases.
    @OptionGroup var internalRecords: InternalRecordOptions
    @OptionGroup var undo: UndoOptions

    @Option(help: .duration("The time to live, after which the key expires."))
    var ttl: DurationArgument<Seconds>?

    @Flag(
        name: .customLong("keep-ttl"),
        help: "Keep the key's current expiry. Without this or --ttl, the new value does not expire.")
    var keepTTL = false

    @Flag(help: "Write only if the key does not exist.")
    var ifAbsent = false

    @Option(help: ArgumentHelp("Write only if the key has this version.", valueName: "version"))
    var ifVersion: String?

    @Option(help: "Send the request to this node.")
    var node: String?

    @Argument(help: "The key.") var key: String

    @Argument(help: "The value. If omitted or -, it is read from standard input.")
    var value: String?

    func validate() throws {
        if keepTTL, ttl != nil { throw ValidationError("--keep-ttl and --ttl cannot be combined") }
        if ifAbsent, ifVersion != nil { throw ValidationError("--if-absent and --if-version cannot be combined") }
        if let value { _ = try ValueSource(value) }
    }

    func run() async throws {
        let context: TransferContext = try target.context(
            node: node, writesInternalRecords: internalRecords.treatsAsOrdinaryKeys)
        let client: StoreClient = context.store
        let headers = [("content-type", keepTTL ? "application/json" : "application/octet-stream")]
        let condition: UndoableWrite.Headers =
            ifAbsent ? [("if-none-match", "*")] : ifVersion.map { [("if-match", "\"\($0)\"")] } ?? []
        let path = try target.pathForKey(key, [("ttl", ttl.map { String($0.seconds) }), ("node", node)])
        let bytes = try value.map { try ValueSource($0).bytes() } ?? ValueSource.readOmittedValue()
        if !internalRecords.treatsAsOrdinaryKeys {
            try await RedisWriteGuard(context: context).checkWrite(key, value: bytes, mayDiscardValue: !ifAbsent)
        }
        let body: [UInt8] =
            keepTTL
            ? Array(#"{"keep_ttl":true,"encoding":"base64","value":"\#(Data(bytes).base64EncodedString())"}"#.utf8)
            : bytes
        func send(_ condition: UndoableWrite.Headers) async throws -> ServerResponse {
            try await client.request(.put, path, headers: headers + condition, body: body)
        }
        try await undo.run(["put", key], context, target) { recorder in
            let write: UndoableWrite? = recorder.map { UndoableWrite(recorder: $0, key: key, condition: condition) }
            let saved: ServerResponse? = try await write?.run(
                after: { describe(bytes, replacing: $0, now: context.now) }, send: send)
            let response: ServerResponse = if let saved { saved } else { try await send(condition) }
            try client.printWriteResult(response, output.output ?? .raw) { $0.version }
        }
    }

    private func describe(_ value: [UInt8], replacing old: Entry?, now: UInt64) -> UndoHead.Written {
        let expiresAt: UInt64? =
            keepTTL ? old?.expiresAt : ttl.map { now + UInt64(clamping: $0.milliseconds) }
        return UndoHead.Written(value, expiresAt: expiresAt ?? 0, isExact: keepTTL)
    }
}

extension StoreClient {
    /// Prints the result of a write. `raw` returns the text to print in the raw output format.
    func printWriteResult(
        _ response: ServerResponse, _ format: OutputFormat, raw: (WriteResultDocument) -> String
    ) throws {
        if format == .json { return response.printJSON() }
        let written = try decode(WriteResultDocument.self, from: response)
        if format == .raw { return Output.line(raw(written)) }
        var table = Table("key", "version", "acks", "required")
        table.add(written.key, written.version, String(written.acks), String(written.required))
        table.print()
    }
}
