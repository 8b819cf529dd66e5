import KVClient

/// Counts or deletes the keys with a prefix, in as many requests as that takes.
struct PrefixRequest {
    let target: TargetOptions
    let node: String?
    let prefix: String?

    func count() async throws(CommandFailure) -> Int { try await run(.get, "/count", [], deletes: false) }

    func delete(all: Bool, dryRun: Bool) async throws(CommandFailure) -> Int {
        try await run(.delete, "/keys", [("all", String(all)), ("dry_run", String(dryRun))], deletes: !dryRun)
    }

    private func run(
        _ method: Transport.Method, _ path: String, _ options: [(String, String?)], deletes: Bool
    ) async throws(CommandFailure) -> Int {
        let client = target.client(node: node)
        let parameters = options + [("prefix", prefix), ("node", node), ("timeout", String(target.timeout))]
        let progress = ProgressBar()
        defer { progress.end() }
        var total = 0
        var cursor: String?
        repeat {
            do throws(CommandFailure) {
                let answer = try await client.request(method, target.query(path, parameters + [("cursor", cursor)]))
                let page = try client.decode(CountDocument.self, from: answer)
                total += Int(page.count)
                cursor = page.nextCursor
            } catch {
                // The other exit codes promise that nothing was written.
                guard deletes, total > 0 else { throw error }
                throw CommandFailure(
                    .outcomeUnknown,
                    "stopped after deleting at least \(counted(total, "key")): \(error.message)\n"
                        + "Run the command again to delete the rest.")
            }
            progress.show(deletes ? "deleted" : "counted", UInt64(total), of: 0)
        } while cursor != nil
        return total
    }
}
