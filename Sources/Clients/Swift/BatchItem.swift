internal import FoundationEssentials
internal import KVDocuments
internal import KVProtocols

/// A batch operation, encoded for HTTP.
struct BatchItem: PreparedOperation {
    let document: BatchDocument.Operation
    /// The operation as JSON. Empty in a transaction, which is encoded as a whole.
    private let json: [UInt8]

    var key: String { document.key }
    var isWrite: Bool { document.op != "get" }
    var byteCount: Int { json.count }

    init(_ operation: BatchOperation, inTransaction: Bool = false) throws(StoreError) {
        _ = try Arguments.validatedKey(operation.key)
        var document = BatchDocument.Operation(op: "get", key: operation.key)
        switch operation.action {
        case .get: break
        case .delete: document.op = "delete"
        case .put(let value, let ttl):
            document.op = "put"
            document.value = Data(try Arguments.validatedValue(value)).base64EncodedString()
            document.encoding = "base64"
            if operation.keepsTTL { document.keepTTL = true }
            if let ttl { document.ttl = try Arguments.ttlSeconds(ttl) }
        case .increment(let amount, let ttl):
            document.op = "increment"
            document.by = amount
            if let ttl { document.ttl = try Arguments.ttlSeconds(ttl) }
        }
        self.document = document
        if inTransaction { json = [] } else { json = try Request.json(document) }
    }

    static func body(of items: [BatchItem]) -> [UInt8] {
        var body = Array(#"{"operations":["#.utf8)
        body += items.map(\.json).joined(separator: [UInt8(ascii: ",")])
        return body + Array("]}".utf8)
    }

    /// Converts the server's result for this operation. Returns `nil` if that result is invalid or belongs to another
    /// operation.
    func result(_ result: BatchResultsDocument.Result) -> BatchResult? {
        guard result.op == document.op, result.key.utf8.elementsEqual(key.utf8) else { return nil }
        let version = result.version.flatMap { Version($0) }
        switch (result.status, result.op) {
        case (204, "delete"), (200, "delete"): return BatchResult()
        case (200, "put"): return version.map { BatchResult(version: $0) }
        case (200, "increment"):
            guard let version, let number = result.value.flatMap({ Int64($0) }) else { return nil }
            return BatchResult(version: version, number: number)
        case (200, _):
            let found = EntryDocument(
                key: key, value: result.value, encoding: result.encoding, version: result.version ?? "",
                expiresAt: result.expiresAt)
            return Entry(found).map { BatchResult(entry: $0) }
        default:
            let problem = ProblemDocument(result)
            guard let error = Reply.failure(problem, isWrite: isWrite, version: nil) else { return nil }
            return error.code == Reply.notFoundCode ? BatchResult() : BatchResult(error: error)
        }
    }
}
