package import HTTPTypes
package import HummingbirdCore
package import KVLimits

/// An error response: `application/problem+json` (RFC 9457) with additional fields.
package struct Problem: Error, Sendable {
    /// The outcome of the requested write.
    package enum Outcome: String, Sendable {
        /// Nothing was or will be written; the request may be retried.
        case notApplied = "not_applied"
        /// The write may take effect now, later or never.
        case unknown
    }

    package var status: HTTPResponse.Status
    /// A stable, machine-readable identifier that consists of `a-z0-9_`.
    package var code: String
    /// A human-readable message. It never contains a stored value.
    package var detail: String
    package var outcome: Outcome?
    /// The number of replicas that acknowledged the operation.
    package var acked: Int?
    /// The number of replicas whose acknowledgement the operation requires.
    package var required: Int?
    /// Headers specific to this response, such as `Allow` or `Retry-After`.
    package var headers: HTTPFields
    /// The leader that executed the request.
    package var leader: String?
    /// The reasons why a node is not ready. Each message has its stable code at the same index of `codes`.
    package var reasons: (messages: [String], codes: [String])?
    /// The work that a count or prefix delete did before it failed.
    package var progress: PrefixPage?

    package init(
        _ status: HTTPResponse.Status, _ code: String, _ detail: String, outcome: Outcome? = nil, acked: Int? = nil,
        required: Int? = nil, headers: HTTPFields = [:]
    ) {
        self.status = status
        self.code = code
        self.detail = detail
        self.outcome = outcome
        self.acked = acked
        self.required = required
        self.headers = headers
    }

    /// Writes the fields without the enclosing braces, for documents that embed a problem.
    package func write(to json: inout JSONWriter, requestID: String?) {
        json.name("type")
        json.string("urn:kv:problem:\(code)")
        json.name("title")
        json.string(status.reasonPhrase)
        json.name("status")
        json.integer(status.code)
        json.name("detail")
        json.string(shortenedDetail)
        json.name("code")
        json.string(code)
        if let required {
            json.name("required")
            json.integer(required)
        }
        if let acked {
            json.name("acked")
            json.integer(acked)
        }
        if let outcome {
            json.name("outcome")
            json.string(outcome.rawValue)
        }
        if let progress {
            json.name("count")
            json.integer(progress.count)
            if let cursor = progress.nextCursor {
                json.name("next_cursor")
                json.string(cursor)
            }
        }
        if let reasons {
            Self.write("reasons", reasons.messages, to: &json)
            Self.write("reason_codes", reasons.codes, to: &json)
        }
        if let requestID {
            json.name("request_id")
            json.string(requestID)
        }
    }

    private static func write(_ name: StaticString, _ texts: [String], to json: inout JSONWriter) {
        json.name(name)
        json.beginArray()
        for text in texts { json.string(text) }
        json.endArray()
    }

    /// `detail` shortened to about 2 KiB, because it may quote the client's input. The middle is omitted rather than
    /// the end, which tells the client how to fix the error.
    private var shortenedDetail: String {
        guard detail.utf8.count > 2_048 else { return detail }
        return String(decoding: detail.utf8.prefix(1_536), as: UTF8.self) + "…"
            + String(decoding: detail.utf8.suffix(500), as: UTF8.self)
    }

    package func response(requestID: String) -> Response { preparedResponse(requestID: requestID).response }

    package func preparedResponse(requestID: String) -> PreparedResponse {
        var json = JSONWriter(capacity: 384)
        json.beginObject()
        write(to: &json, requestID: requestID)
        json.endObject()
        return PreparedResponse(
            status, leader: leader, contentType: .problemJSON, fields: Array(headers), body: json.finishBytes())
    }
}

extension Problem {
    package static func badRequest(_ code: String, _ detail: String) -> Problem {
        Problem(.badRequest, code, detail)
    }

    /// - Parameter hint: how to fix the error. It is appended to the message after a semicolon.
    package static func malformedJSON(_ error: JSONError, hint: String? = nil) -> Problem {
        let hint = hint.map { "; \($0)" } ?? ""
        return Problem(.badRequest, "malformed_json", "invalid JSON body at \(error)\(hint)")
    }

    package static func notFound(path: Substring) -> Problem {
        Problem(
            .notFound, "unknown_path", "the path \(path.prefix(200)) does not exist; /openapi.json lists the endpoints")
    }

    /// - Parameter allowed: the methods as in the `Allow` field: `GET, HEAD`.
    package static func methodNotAllowed(_ allowed: String) -> Problem {
        Problem(
            .methodNotAllowed, "method_not_allowed", "the method is not allowed; this path supports \(allowed)",
            headers: [.allow: allowed])
    }

    package static func bodyTooLarge(limit: Int) -> Problem {
        Problem(
            .contentTooLarge, "body_too_large", "the request body exceeds the limit of \(limit) bytes",
            outcome: .notApplied)
    }

    static let bodyTruncated = Problem(
        .badRequest, "body_cut_off", "the connection closed before the request body was complete", outcome: .notApplied)

    static let bodyTooSlow = Problem(
        .requestTimeout, "body_too_slow", "the server timed out while reading the request body", outcome: .notApplied)

    package static func serviceUnavailable(_ code: String, _ detail: String) -> Problem {
        Problem(.serviceUnavailable, code, detail, outcome: .notApplied, headers: [.retryAfter: "1"])
    }

    package static let shuttingDown = serviceUnavailable("not_ready", "the server is shutting down; use another server")

    /// The response that is sent before an idle connection is closed. It has the same code as `bodyTooSlow`, because
    /// released clients already retry after that code.
    static let idleTimeout = Problem(
        .requestTimeout, "body_too_slow",
        "the connection timed out before a request arrived; retry on a new connection",
        outcome: .notApplied)

    package static let responseMemoryExhausted = serviceUnavailable("overloaded", MemoryBudget.exhaustedMessage)

    static let requestMemoryExhausted = serviceUnavailable(
        "overloaded", "the server has reached its memory limit for request bodies; retry later")

    static let tooManyConnections = serviceUnavailable(
        "overloaded", "read-only tokens have reached their share of the server's connections; close some and retry")

    package static func forbidden(_ detail: String) -> Problem {
        Problem(.forbidden, "forbidden", detail, outcome: .notApplied)
    }
}

extension MemoryLease {
    /// Grows this lease to at least this many bytes in total.
    /// - Throws: 503 `not_applied` if the budget is exhausted. Do not report this error for a write that has already
    ///   been submitted, because that write may be applied.
    package func requireTotal(_ bytes: Int) throws(Problem) {
        guard reserveTotal(bytes) else { throw .responseMemoryExhausted }
    }
}
