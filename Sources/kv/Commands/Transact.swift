import ArgumentParser
import FoundationEssentials
import KVClient
import KVDocuments
import KVEssentials
import KVServer

/// `kv txn`
struct Transact: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "txn", abstract: "Atomically compare and update several keys.",
        discussion: """
            Unless the cluster has one partition, all keys must share a hash tag in braces:

              kv txn --if '{cart7}state=open' --put '{cart7}state=paid'

            Prints the result of each operation. --get returns the value from before the transaction, so it can name \
            a key that is also written; an absent key is reported on standard error.

            If a comparison fails, the exit status is 4 and only the else branch, if there is one, is applied.

            For an else branch, or a key that contains =, pass the transaction as JSON in a file or on standard \
            input (-). Every server describes the full format at /openapi.json, under POST /txn.

              {"if": [{"key": "{a}x", "value": "1"}],
               "then": [{"op": "put", "key": "{a}x", "value": "2"}],
               "else": [{"op": "get", "key": "{a}x"}]}
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    /// `--internal` (`treatsAsOrdinaryKeys`), which skips the checks that protect the records of Redis databases.
    @OptionGroup var internalRecords: InternalRecordOptions

    @Option(name: .customLong("if"), help: ArgumentHelp("Require the key to have this value.", valueName: "key=value"))
    var ifValue: [String] = []
    @Option(help: ArgumentHelp("Require the key to have this version.", valueName: "key=version"))
    var ifVersion: [String] = []
    @Option(help: ArgumentHelp("Require the key to exist.", valueName: "key")) var ifExists: [String] = []
    @Option(help: ArgumentHelp("Require the key to be absent.", valueName: "key")) var ifAbsent: [String] = []

    @Option(help: ArgumentHelp("Set the key to this literal value.", valueName: "key=value")) var put: [String] = []
    @Option(
        help: ArgumentHelp("Set the key to the contents of a file, or of standard input (-).", valueName: "key=path"))
    var putFile: [String] = []
    @Option(help: .duration("The time to live of all values that are put, and of counters that are created."))
    var ttl: DurationArgument<Seconds>?
    @Flag(name: .customLong("keep-ttl"), help: "Keep the expiry of the keys that are put.")
    var keepTTL = false
    @Option(help: ArgumentHelp("Increment a counter.", valueName: "key=amount")) var incr: [String] = []
    @Option(help: ArgumentHelp("Delete the key.", valueName: "key")) var del: [String] = []
    @Option(help: ArgumentHelp("Read the key.", valueName: "key")) var get: [String] = []

    @Argument(help: "A JSON transaction file, or - for standard input.", completion: .file())
    var file: String?

    private var hasTransactionOptions: Bool {
        ![ifValue, ifVersion, ifExists, ifAbsent, put, putFile, incr, del, get].allSatisfy(\.isEmpty)
    }

    func validate() throws {
        if hasTransactionOptions == (file != nil) {
            throw ValidationError(
                file == nil
                    ? "the transaction is empty; specify operations such as --put, or a JSON file (- for standard input)"
                    : "a transaction file cannot be combined with comparison or operation options")
        }
        if ttl != nil, (put + putFile + incr).isEmpty {
            throw ValidationError("--ttl requires --put, --put-file or --incr; in JSON, add \"ttl\" to each operation")
        }
        if keepTTL, ttl != nil { throw ValidationError("--keep-ttl and --ttl cannot be combined") }
        if keepTTL, (put + putFile).isEmpty {
            throw ValidationError("--keep-ttl requires --put or --put-file; in JSON, add \"keep_ttl\" to each put")
        }
        guard try putFile.count(where: { try Transact.splitKeyValue($0, "--put-file").1 == "-" }) <= 1 else {
            throw ValidationError("only one --put-file can read standard input")
        }
        _ = try document(adding: [])
    }

    func run() async throws {
        let context: TransferContext = try target.context(writesInternalRecords: internalRecords.treatsAsOrdinaryKeys)
        let client: StoreClient = context.store
        let body =
            if let file { try Transact.text(ofFile: file) } else {
                Array(try JSONEncoder().encode(try document(adding: try filePuts())))
            }
        if !internalRecords.treatsAsOrdinaryKeys { try await checkWrites(in: body, RedisWriteGuard(context: context)) }
        let response = try await client.request(
            .post, target.pathWithQuery("/txn", [("timeout", String(target.timeoutMilliseconds))]),
            headers: [("content-type", "application/json")], body: body)
        let outcome = try client.decode(TransactionResultDocument.self, from: response)
        show(outcome, response)
        guard outcome.committed else {
            let suffix = outcome.results.isEmpty ? "" : "; the else branch was applied"
            throw CommandFailure(.preconditionFailed, "a comparison failed" + suffix)
        }
    }

    /// The file's text, without a byte order mark.
    private static func text(ofFile path: String) throws -> [UInt8] {
        guard let text = String(data: Data(try ValueSource(path: path).bytes()), encoding: .utf8) else {
            throw CommandFailure(.error, "the transaction \(Wording.notUTF8)")
        }
        return Array(text.utf8)
    }

    private func checkWrites(in body: [UInt8], _ writeGuard: RedisWriteGuard) async throws {
        // Skip the checks for an invalid document. The server rejects it, with a better error message.
        guard let document = try? JSONDecoder().decode(TransactionDocument.self, from: Data(body)) else { return }
        for write in (document.then ?? []) + (document.otherwise ?? []) where write.op != "get" {
            let binary: Data? = write.encoding == nil ? nil : write.value.flatMap { Data(base64Encoded: $0) }
            try await writeGuard.checkWrite(
                write.key, value: Array(binary ?? Data()), mayDiscardValue: write.op != "increment")
        }
    }

    private func show(_ outcome: TransactionResultDocument, _ response: ServerResponse) {
        switch output.output ?? .raw {
        case .json: response.printJSON()
        case .raw:
            for result in outcome.results {
                let value = Output.field(Transact.bytes(of: result), of: result.key)
                Terminal.write(Output.row([Array(result.key.utf8), value]))
                if result.status == 404 { Output.note("\(Terminal.printable(result.key)) does not exist") }
            }
        case .table:
            var table = Table("op", "key", "value", "version")
            for result in outcome.results {
                let value = RedisView.line(key: result.key, value: Transact.bytes(of: result)) ?? result.value
                table.add(
                    result.op, result.key, value ?? "", result.status == 404 ? "absent" : result.version ?? "")
            }
            table.print()
        }
    }

    /// Returns the value that was read, the result of an increment, or the version that a put created. Returns no bytes
    /// for a delete, or for a read of an absent key.
    private static func bytes(of result: BatchResultsDocument.Result) -> [UInt8] {
        if result.op == "delete" { return [] }
        let version = result.version ?? ""
        let entry = EntryDocument(
            key: result.key, value: result.value, encoding: result.encoding, version: version, expiresAt: nil)
        return entry.bytes ?? Array(version.utf8)
    }

    private func filePuts() throws -> [BatchDocument.Operation] {
        try putFile.map { text in
            let (key, path) = try Transact.splitKeyValue(text, "--put-file")
            let value = Data(try ValueSource(path: path).bytes())
            return BatchDocument.Operation(
                op: "put", key: key, value: value.base64EncodedString(), encoding: "base64", ttl: ttl?.seconds)
        }
    }

    private func document(adding filePuts: [BatchDocument.Operation]) throws -> TransactionDocument {
        var puts = try put.map { text in
            let (key, value) = try Transact.splitKeyValue(text, "--put")
            return BatchDocument.Operation(op: "put", key: key, value: value, ttl: ttl?.seconds)
        }
        puts += filePuts
        for index in puts.indices where keepTTL { puts[index].keepTTL = true }
        return TransactionDocument(
            comparisons: try ifValue.map { text in
                let (key, value) = try Transact.splitKeyValue(text, "--if")
                return TransactionDocument.Comparison(key: key, value: value)
            }
                + ifVersion.map { text in
                    let (key, version) = try Transact.splitKeyValue(text, "--if-version")
                    return TransactionDocument.Comparison(key: key, version: version)
                } + ifExists.map { TransactionDocument.Comparison(key: $0, exists: true) }
                + ifAbsent.map { TransactionDocument.Comparison(key: $0, absent: true) },
            then: try puts
                + incr.map { text in
                    let (key, amount) = try Transact.splitKeyValue(text, "--incr")
                    guard let by = Int64(amount) else {
                        throw ValidationError("--incr expects key=integer, not '\(text)'")
                    }
                    return BatchDocument.Operation(op: "increment", key: key, ttl: ttl?.seconds, by: by)
                } + del.map { BatchDocument.Operation(op: "delete", key: $0) }
                + get.map { BatchDocument.Operation(op: "get", key: $0) })
    }

    /// Splits `text` at its first `=` into a key and a value. `option` names the argument in the error message.
    static func splitKeyValue(_ text: String, _ option: String) throws -> (String, String) {
        guard let equals = text.firstIndex(of: "="), equals > text.startIndex else {
            throw ValidationError("\(option) expects a key and a value separated by =, not '\(text)'")
        }
        return (String(text[..<equals]), String(text[text.index(after: equals)...]))
    }
}
