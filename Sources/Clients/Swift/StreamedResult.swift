internal import KVDocuments
internal import KVJSON
internal import KVProtocols

/// One result in the response to a streamed batch. It is parsed with `JSONScanner`, because `JSONDecoder` would cost
/// more CPU time than the client saves by combining calls into batches.
struct StreamedResult {
    /// The position of the operation in the batch.
    private(set) var index: Int = -1
    private(set) var leader: String?
    private var key: [UInt8] = []
    private var status: Int = 0
    private var value: [UInt8]?
    private var version: Version?
    private var expiresAt: UInt64?
    private var isAbsent: Bool = false
    private var problem: ProblemDocument?

    /// Parses the results in one line of the response. Returns `nil` if the line is malformed.
    static func parseResults(in line: UnsafeRawBufferPointer) -> [StreamedResult]? {
        var (json, results): (JSONScanner, [StreamedResult]?) = (JSONScanner(line), nil)
        do throws(JSONError) {
            try json.object { (name, json) throws(JSONError) in
                guard name == "results" else { return _ = try json.skipValue() }
                results = []
                try json.array { (json) throws(JSONError) in results?.append(try StreamedResult(&json, in: line)) }
            }
            try json.finish()
        } catch {
            return nil
        }
        return results
    }

    private init(_ json: inout JSONScanner, in line: UnsafeRawBufferPointer) throws(JSONError) {
        let start: Int = json.offset
        var isBase64: Bool = false
        try json.object { (name, json) throws(JSONError) in
            switch name {
            case "index": index = Int(clamping: try json.integer())
            case "leader": leader = String(decoding: try json.string(), as: UTF8.self)
            case "key": key = try json.string()
            case "status": status = Int(clamping: try json.integer())
            case "value": value = try json.string()
            case "encoding": isBase64 = try json.string().elementsEqual("base64".utf8)
            case "version": version = Version(String(decoding: try json.string(), as: UTF8.self))
            case "expires_at": expiresAt = UInt64(try json.numberText())
            case "code": isAbsent = try json.string().elementsEqual(Reply.notFoundCode.utf8)
            case "acks", "required": _ = try json.numberText()
            default: _ = try json.skipValue()
            }
        }
        if isBase64 { value = value.flatMap(Base64.decode) }
        if status >= 400, !isAbsent { problem = ProblemDocument(Array(line[start..<json.offset])) }
    }

    /// Returns `nil` if this result is malformed or does not belong to `write`.
    func result(of write: ConditionalWrite) -> ConditionalWrite.Result? {
        guard key == write.key.bytes else { return nil }
        if 200..<300 ~= status { return .applied }
        return problem.flatMap { Reply.failure($0, isWrite: true, version: version) }.map { .failed($0) }
    }

    /// Converts this result to a `BatchResult`. Returns `nil` if it is malformed or does not belong to `operation`.
    func result(of operation: BatchOperation) -> BatchResult? {
        guard key.elementsEqual(operation.key.utf8) else { return nil }
        switch (status, operation.action) {
        case (404, .get) where isAbsent, (204, .delete): return BatchResult()
        case (200, .put): return version.map { BatchResult(version: $0) }
        case (200, .get):
            guard let value, let version else { return nil }
            return BatchResult(entry: Entry(key: operation.key, value: value, version: version, expiresAt: expiresAt))
        case (200, .increment):
            guard let version, let number = value.flatMap({ Int64(String(decoding: $0, as: UTF8.self)) }) else {
                return nil
            }
            return BatchResult(version: version, number: number)
        default:
            let isWrite: Bool = operation.action != .get
            return problem.flatMap { Reply.failure($0, isWrite: isWrite, version: version) }.map {
                BatchResult(error: $0)
            }
        }
    }
}
