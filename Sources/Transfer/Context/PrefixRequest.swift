import KVClient

/// Counts or deletes the keys with a prefix, in as many requests as needed.
package struct PrefixRequest {
    let context: TransferContext
    let prefix: String?

    package init(context: TransferContext, prefix: String?) {
        self.context = context
        self.prefix = prefix
    }

    /// Counts the keys that have the prefix and are in `range`, including internal records of Redis databases.
    /// - Parameter range: the query parameters `start` and `end`.
    package func count(in range: TransferContext.Query) async throws(TransferError) -> Int {
        try await run(.get, "/count", range, deletes: false)
    }

    /// Deletes the keys, and returns how many were deleted, or would be in a dry run.
    /// - Parameter start: keys up to and including this key are kept.
    package func delete(all: Bool, dryRun: Bool, after start: String? = nil) async throws(TransferError) -> Int {
        try await run(
            .delete, "/keys", [("all", String(all)), ("dry_run", String(dryRun))], deletes: !dryRun, after: start)
    }

    /// The error for a delete that stopped partway. Its code is `.outcomeUnknown`, because the other codes
    /// guarantee that nothing was written.
    static func partialDeleteFailure(after total: Int, by failure: TransferError) -> TransferError {
        TransferError(
            .outcomeUnknown,
            "stopped after deleting at least \(counted(total, "key")): \(failure.message)\n"
                + "Run the command again to delete the rest.")
    }

    private func run(
        _ method: Transport.Method, _ path: String, _ options: [(String, String?)], deletes: Bool,
        after start: String? = nil
    ) async throws(TransferError) -> Int {
        let parameters =
            options + [("prefix", prefix), ("node", context.node), context.timeoutParameter]
        defer { context.endProgress() }
        var total = 0
        var cursor: String? = start.map(TransferContext.cursor)
        repeat {
            do throws(TransferError) {
                let response = try await context.request(method, path, parameters + [("cursor", cursor)])
                let page = try context.decode(CountDocument.self, from: response)
                total += Int(page.count)
                cursor = page.nextCursor
            } catch {
                let isPartial: Bool = deletes && (total > 0 || error.code == .outcomeUnknown)
                throw isPartial ? Self.partialDeleteFailure(after: total, by: error) : error
            }
            context.progress(deletes ? .deleting : .counting, total)
        } while cursor != nil
        return total
    }
}
