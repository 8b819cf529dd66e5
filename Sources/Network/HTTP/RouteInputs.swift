package import HTTPTypes
internal import NIOCore

/// The optional parts of a request that an endpoint supports: a body, and certain headers. The server rejects a request
/// with an unsupported part before the endpoint runs. `QueryParameters` and `JSONScanner` do the same for query
/// parameters and JSON fields.
package struct RouteInputs: OptionSet, Sendable {
    /// The inputs for each method of a route. The entry for `GET` also covers `HEAD`. For an unlisted method, the
    /// server checks no inputs, and the endpoint rejects the request.
    package typealias Table = [HTTPRequest.Method: RouteInputs]

    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let body = RouteInputs(rawValue: 1)
    package static let ifMatch = RouteInputs(rawValue: 2)
    package static let ifNoneMatch = RouteInputs(rawValue: 4)
    package static let lastEventID = RouteInputs(rawValue: 8)

    /// The inputs of `/kv/*`, on nodes and on the controller.
    package static let singleKeyRoute: Table = [
        .get: [.ifMatch, .ifNoneMatch], .put: [.body, .ifMatch, .ifNoneMatch], .delete: [.ifMatch, .ifNoneMatch],
        .post: .body,
    ]
    /// The inputs of `/keys`.
    package static let keyRangeRoute: Table = [.get: [], .delete: []]
    /// The inputs of `/ttl/*`.
    package static let ttlRoute: Table = [.get: [], .put: [.body, .ifMatch], .delete: .ifMatch]

    /// - Throws: 400 for a header or a body that the endpoint would ignore.
    func check(_ request: RequestContext) async throws {
        let isRead = request.method == .get || request.method == .head
        for field in request.headers { try check(field, isRead: isRead) }
        guard !contains(.body), request.body.hasUnreadBytes else { return }
        // Accept an empty body, `{}` and `null`, which some HTTP libraries send when they have nothing to send.
        do {
            let text = String(buffer: try await request.body.collect(upTo: 64)).filter { !$0.isWhitespace }
            if ["", "{}", "null"].contains(text) { return }
        } catch let problem as Problem where problem.status == .contentTooLarge {
            // Continue to the error below, because a long body is as unexpected as a short one.
        }
        throw Self.rejection(
            "unexpected_body", "this request does not take a body; pass options as query parameters or headers")
    }

    /// Rejects a header that the endpoint would ignore. `RequestHead.parse` must keep requests with such headers off
    /// the fast path.
    private func check(_ field: HTTPField, isRead: Bool) throws(Problem) {
        switch field.name.canonicalName {
        case "if-match" where contains(.ifMatch), "if-none-match" where contains(.ifNoneMatch): return
        case "last-event-id" where contains(.lastEventID): return
        // `ClusterGuard` checks this header on every route, on both the fast and the general path.
        case "kv-cluster-id": return
        // Caches add these headers to reads, and it is correct to ignore them and send the full response (RFC 9110,
        // 13.1 and 14.2).
        case "if-none-match" where isRead && field.value != "*": return
        case "if-modified-since" where isRead, "if-range" where isRead, "range" where isRead: return
        case let name where name.hasPrefix("if-"):
            throw Self.rejection(
                "bad_condition",
                "this request does not support \(field.name.rawName.prefix(64)); use If-Match or If-None-Match on "
                    + "GET, PUT or DELETE /kv/KEY, or the \"if\" list of /txn")
        case let name where name.hasPrefix("kv-") || name == "last-event-id" || name == "range":
            throw Self.rejection(
                "unsupported_header",
                "this request does not support \(field.name.rawName.prefix(64)); remove the header")
        default: return
        }
    }

    private static func rejection(_ code: String, _ detail: String) -> Problem {
        Problem(.badRequest, code, detail, outcome: .notApplied)
    }
}
