internal import FoundationEssentials
internal import KVDocuments
internal import KVProtocols

/// Validates and decodes an HTTP response from the store. The response is trusted only if it has the store's format,
/// because proxies, login pages and other services can respond too.
struct Reply {
    static let rawMediaType = "application/octet-stream"
    static let jsonMediaType = "application/json"
    /// The number of characters of a server's message that are kept in the error.
    private static let maximumDetailLength = 1_000

    let response: ServerResponse
    let address: ServerAddress
    let isWrite: Bool

    /// Checks that the response has the given status and, unless `type` is `nil`, that media type.
    /// - Throws: `StoreError` of the kind `notThisStore` if it does not, or if the response was altered in transit.
    func expect(_ status: Int, type: String? = nil) throws(StoreError) {
        // A body without a length ends when the connection closes, so it may be truncated.
        let isComplete =
            status == 204 || !response.header("content-length").isEmpty || !response.header("transfer-encoding").isEmpty
        guard response.status == status, response.header("content-encoding").isEmpty, isComplete,
            type == nil || mediaType == type, status != 204 || response.isFromNode
        else { throw notFromKVServerError() }
    }

    /// Decodes the JSON of a successful response.
    func document<Document: Decodable>(_ type: Document.Type) throws(StoreError) -> Document {
        try expect(200, type: Reply.jsonMediaType)
        return try decode(type)
    }

    /// Decodes the response to a successful write to `key`.
    func writeResult(_ key: String) throws(StoreError) -> (version: Version, value: String?) {
        try expect(response.status == 201 ? 201 : 200, type: Reply.jsonMediaType)
        let document = try decode(WriteResultDocument.self)
        let version = try version()
        guard document.key.utf8.elementsEqual(key.utf8), Version(document.version) == version else {
            throw notFromKVServerError()
        }
        return (version, document.value)
    }

    /// The version in the `ETag`.
    func version() throws(StoreError) -> Version {
        let tag = response.header("etag")
        guard tag.count > 2, tag.hasPrefix("\""), tag.hasSuffix("\""), let version = Version(tag.dropFirst().dropLast())
        else { throw notFromKVServerError() }
        return version
    }

    func expiry() throws(StoreError) -> UInt64? {
        let text = response.header("kv-expires-at")
        if text.isEmpty { return nil }
        guard let time = UInt64(text) else { throw notFromKVServerError() }
        return time
    }

    /// Returns the result of `read` for a successful response, or `nil` for a `not_found` error. Throws any other error
    /// that the response reports.
    func nilIfNotFound<Result>(_ read: () throws(StoreError) -> Result) throws(StoreError) -> Result? {
        guard response.status >= 400 else { return try read() }
        let error = failure()
        if error.code == Reply.notFoundCode { return nil }
        throw error
    }

    static let notFoundCode = "not_found"
    static let unknownPositionCode = "bad_event_id"
    static let wrongClusterCode = "wrong_cluster"

    // MARK: Failures

    /// The error for a response with status 400 or higher.
    func failure() -> StoreError {
        guard mediaType == "application/problem+json" else { return notFromKVServerError() }
        do {
            let problem = try decode(ProblemDocument.self)
            guard problem.status == response.status else { return notFromKVServerError() }
            let version = response.header("etag").isEmpty ? nil : try version()
            return Reply.failure(problem, isWrite: isWrite, version: version) ?? notFromKVServerError()
        } catch {
            return error
        }
    }

    /// The error for one of the store's problem documents, or `nil` for another service's.
    static func failure(_ problem: ProblemDocument, isWrite: Bool, version: Version?) -> StoreError? {
        guard let code = problem.code, problem.type == "urn:kv:problem:\(code)", let status = problem.status else {
            return nil
        }
        var message = String((problem.detail ?? problem.title ?? code).prefix(maximumDetailLength))
        if let id = problem.requestID { message += " (request \(id.prefix(64)))" }
        return StoreError(
            status: status, code: code, outcome: problem.outcome, message, isWrite: isWrite, version: version)
    }

    /// The code for operations that were not run because the batch response reached its size limit.
    static let batchFullCode = "batch_answer_full"

    /// The error for a response that another service wrote or altered. A write may still have reached the store.
    func notFromKVServerError() -> StoreError {
        let message =
            """
            the response from \(address) (status \(response.status)) is not from a kv server; check the URL and \
            any proxies
            """
        guard response.status >= 500 else {
            return StoreError(.notThisStore, message, mayHaveHappened: isWrite)
        }
        return StoreError(isWrite ? .outcomeUnknown : .unavailable, message)
    }

    private var mediaType: String {
        let type = response.header("content-type").prefix { $0 != ";" }
        return type.trimmingWhitespace().lowercased()
    }

    private func decode<Document: Decodable>(_ type: Document.Type) throws(StoreError) -> Document {
        do {
            return try JSONDecoder().decode(type, from: Data(response.body))
        } catch {
            throw notFromKVServerError()
        }
    }
}

extension EntryDocument {
    /// The decoded value; `nil` if there is no value, or it does not match its encoding.
    package var bytes: [UInt8]? {
        guard let value else { return nil }
        guard encoding == "base64" else { return Array(value.utf8) }
        return Data(base64Encoded: value).map { Array($0) }
    }
}
