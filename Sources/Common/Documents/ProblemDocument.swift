/// The body of every error: `application/problem+json`, RFC 9457. docs/reference/http.md lists the codes.
package struct ProblemDocument: Codable, Hashable, Sendable {
    package var type: String?
    package var title: String?
    package var status: Int?
    package var detail: String?
    /// A stable error code; absent if the response did not come from a node or controller, but from a proxy, for
    /// example.
    package var code: String?
    /// The number of members that must have the write on disk. `acked` is the number that are known to have it.
    package var required: Int?
    package var acked: Int?
    /// The outcome of a write: `not_applied` or `unknown`.
    package var outcome: String?
    package var requestID: String?

    private enum CodingKeys: String, CodingKey {
        case type, title, status, detail, code, required, acked, outcome
        case requestID = "request_id"
    }
}

extension ProblemDocument {
    /// Extracts the error of one operation in a batch.
    package init(_ result: BatchResultsDocument.Result) {
        type = result.type
        title = result.title
        status = result.status
        detail = result.detail
        code = result.code
        required = result.required
        acked = result.acked
        outcome = result.outcome
    }
}
