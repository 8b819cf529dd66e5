internal import HTTPTypes
package import HummingbirdCore

/// The progress of `GET /count` or `DELETE /keys`, on nodes and on the controller.
package struct PrefixPage: Sendable {
    /// The number of keys that were counted or deleted.
    package var count: Int
    /// The position at which to continue, if there is one.
    package var nextCursor: String?

    package init(count: Int, nextCursor: String?) {
        self.count = count
        self.nextCursor = nextCursor
    }

    package var response: Response {
        var json = JSONWriter(capacity: 128)
        json.beginObject()
        json.name("count")
        json.integer(count)
        json.name("next_cursor")
        if let nextCursor { json.string(nextCursor) } else { json.null() }
        json.endObject()
        return PreparedResponse(.ok, contentType: .json, body: json.finishBytes()).response
    }

    /// Runs all pages of a request whose client does not page, and returns their sum. Each page has its own timeout.
    /// - Parameter page: runs the page at a cursor, which is empty for the first page.
    /// - Throws: the problem of a failed page, with the progress so far. It is a 504 with an unknown outcome if keys
    ///   were deleted, because any other error promises that nothing has changed.
    package static func runToEnd(
        _ request: RequestContext, deletes: Bool, page: (_ cursor: String) async throws -> PrefixPage
    ) async throws -> PrefixPage {
        var total = try await page("")
        while let cursor = total.nextCursor {
            do {
                guard request.isStillGranted() else { throw Problem.forbidden("the token was revoked") }
                guard !request.shouldStop else { throw Problem.shuttingDown }
                let next = try await page(cursor)
                total = PrefixPage(count: total.count + next.count, nextCursor: next.nextCursor)
            } catch let problem as Problem {
                throw total.stopped(by: problem, deletes: deletes)
            }
        }
        return total
    }

    private func stopped(by cause: Problem, deletes: Bool) -> Problem {
        let total = count + (cause.progress?.count ?? 0)
        var problem: Problem = cause
        if deletes, total > 0 {
            problem = Problem(
                .gatewayTimeout, "outcome_unknown",
                "the delete is incomplete (keys deleted: at least \(total)): \(cause.detail). Repeat the request to "
                    + "delete the rest", outcome: .unknown)
        }
        problem.progress = PrefixPage(count: total, nextCursor: nextCursor)
        return problem
    }
}
