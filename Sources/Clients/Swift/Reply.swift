internal import FoundationEssentials
internal import KVDocuments
internal import KVProtocols

/// An answer to a request to the store. It is trusted only if it has the shape that the store gives it, because
/// proxies, login pages and other services answer, too.
struct Reply {
    static let rawType = "application/octet-stream"
    static let jsonType = "application/json"
    /// The maximum length of a server's message that is passed on, in characters.
    private static let longestDetail = 1_000

    let answer: ServerAnswer
    let address: ServerAddress
    let isWrite: Bool

    /// - Throws: `StoreError` of the kind `notThisStore` for a different answer, or one that was changed in transit.
    func expect(_ status: Int, type: String? = nil) throws(StoreError) {
        // A body without a length ends with the connection, so it may be truncated.
        let isWhole =
            status == 204 || !answer.header("content-length").isEmpty || !answer.header("transfer-encoding").isEmpty
        guard answer.status == status, answer.header("content-encoding").isEmpty, isWhole,
            type == nil || mediaType == type, status != 204 || answer.isOfNode
        else { throw isForeign() }
    }

    /// The JSON of a success.
    func document<Document: Decodable>(_ type: Document.Type) throws(StoreError) -> Document {
        try expect(200, type: Reply.jsonType)
        return try decode(type)
    }

    /// The result of a write to `key`.
    func written(_ key: String) throws(StoreError) -> (version: Version, value: String?) {
        try expect(answer.status == 201 ? 201 : 200, type: Reply.jsonType)
        let document = try decode(WrittenDocument.self)
        let version = try version()
        guard document.key.utf8.elementsEqual(key.utf8), Version(document.version) == version else {
            throw isForeign()
        }
        return (version, document.value)
    }

    /// The version in the `ETag`.
    func version() throws(StoreError) -> Version {
        let tag = answer.header("etag")
        guard tag.count > 2, tag.hasPrefix("\""), tag.hasSuffix("\""), let version = Version(tag.dropFirst().dropLast())
        else { throw isForeign() }
        return version
    }

    func expiry() throws(StoreError) -> UInt64? {
        let text = answer.header("kv-expires-at")
        if text.isEmpty { return nil }
        guard let time = UInt64(text) else { throw isForeign() }
        return time
    }

    /// The result of `read` for a success; `nil` when the key has no value.
    func unlessAbsent<Result>(_ read: () throws(StoreError) -> Result) throws(StoreError) -> Result? {
        guard answer.status >= 400 else { return try read() }
        let error = failure()
        if error.code == Reply.absent { return nil }
        throw error
    }

    static let absent = "not_found"
    static let wrongCluster = "wrong_cluster"

    // MARK: Failures

    /// The error for an answer of status 400 or more.
    func failure() -> StoreError {
        guard mediaType == "application/problem+json" else { return isForeign() }
        do {
            let problem = try decode(ProblemDocument.self)
            guard problem.status == answer.status else { return isForeign() }
            let version = answer.header("etag").isEmpty ? nil : try version()
            return Reply.failure(problem, isWrite: isWrite, version: version) ?? isForeign()
        } catch {
            return error
        }
    }

    /// The error for a problem document of the store; `nil` for one of another service.
    static func failure(_ problem: ProblemDocument, isWrite: Bool, version: Version?) -> StoreError? {
        guard let code = problem.code, problem.type == "urn:kv:problem:\(code)", let status = problem.status else {
            return nil
        }
        var message = String((problem.detail ?? problem.title ?? code).prefix(longestDetail))
        if let id = problem.requestID { message += " (request \(id.prefix(64)))" }
        return StoreError(
            status: status, code: code, outcome: problem.outcome, message, isWrite: isWrite, version: version)
    }

    /// The code for operations that were not done because the answer to the batch was full.
    static let cutOff = "batch_answer_full"

    /// The answer was written or changed by another service. A write may have reached the store before that.
    func isForeign() -> StoreError {
        let message =
            """
            the response from \(address) (status \(answer.status)) is not from a kv server; check the URL and \
            any proxies
            """
        guard answer.status >= 500 else {
            return StoreError(.notThisStore, message, mayHaveHappened: isWrite)
        }
        return StoreError(isWrite ? .outcomeUnknown : .unavailable, message)
    }

    private var mediaType: String {
        let type = answer.header("content-type").prefix { $0 != ";" }
        return type.trimmingWhitespace().lowercased()
    }

    private func decode<Document: Decodable>(_ type: Document.Type) throws(StoreError) -> Document {
        do {
            return try JSONDecoder().decode(type, from: Data(answer.body))
        } catch {
            throw isForeign()
        }
    }
}

extension EntryDocument {
    /// `nil` when the value doesn't match its encoding.
    package var bytes: [UInt8]? {
        guard let value else { return nil }
        guard encoding == "base64" else { return Array(value.utf8) }
        return Data(base64Encoded: value).map { Array($0) }
    }
}
