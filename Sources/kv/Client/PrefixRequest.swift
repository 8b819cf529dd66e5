import KVClient

/// Counts or deletes the keys with a prefix, in as many requests as needed.
struct PrefixRequest {
    let reader: KeyReader
    let prefix: String?

    /// Counts the keys that have the prefix and are in `range`, including internal records of Redis databases.
    func count(in range: RangeOptions) async throws(CommandFailure) -> Int {
        try await run(.get, "/count", range.parameters, deletes: false)
    }

    /// Deletes the keys, and returns how many were deleted, or would be in a dry run.
    /// - Parameter start: keys up to and including this key are kept.
    func delete(all: Bool, dryRun: Bool, after start: String? = nil) async throws(CommandFailure) -> Int {
        try await run(
            .delete, "/keys", [("all", String(all)), ("dry_run", String(dryRun))], deletes: !dryRun, after: start)
    }

    /// The error for a delete that stopped partway. Its code is `.outcomeUnknown`, because the other exit codes
    /// guarantee that nothing was written.
    static func partialDeleteFailure(after total: Int, by failure: CommandFailure) -> CommandFailure {
        CommandFailure(
            .outcomeUnknown,
            "stopped after deleting at least \(counted(total, "key")): \(failure.message)\n"
                + "Run the command again to delete the rest.")
    }

    private func run(
        _ method: Transport.Method, _ path: String, _ options: [(String, String?)], deletes: Bool,
        after start: String? = nil
    ) async throws(CommandFailure) -> Int {
        let (client, target, node) = (reader.client, reader.target, reader.node)
        let parameters =
            options + [("prefix", prefix), ("node", node), ("timeout", String(target.timeoutMilliseconds))]
        let progress = ProgressBar()
        defer { progress.erase() }
        var total = 0
        var cursor: String? = start.map(KeyReader.cursor)
        repeat {
            do throws(CommandFailure) {
                let response = try await client.request(
                    method, target.pathWithQuery(path, parameters + [("cursor", cursor)]))
                let page = try client.decode(CountDocument.self, from: response)
                total += Int(page.count)
                cursor = page.nextCursor
            } catch {
                throw deletes && total > 0 ? Self.partialDeleteFailure(after: total, by: error) : error
            }
            progress.show(deletes ? "deleted" : "counted", UInt64(total), of: 0)
        } while cursor != nil
        return total
    }
}
