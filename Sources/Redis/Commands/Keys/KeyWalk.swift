/// Iterates over the keys of the selected database in bounded steps. A *page* here is the result of one scan, not a
/// B-tree page. Work is counted in pages, not keys, because a page of tombstones costs as much as a page of live keys.
enum KeyWalk {
    static let pageSize = 1_000
    /// The page limit for one call of SCAN, and for one step of a command that can continue in a later group commit.
    static let pagesPerStep = 10
    /// The page limit for a command that must finish in one group commit.
    static let maximumPages = 200

    /// Passes the keys to `visit`, page by page. Outside a transaction or script, one call visits at most
    /// `pagesPerStep` pages, and calls `CommandContext.continueLater` if more remain.
    /// - Parameter prefix: narrows the scan. Most keys without this prefix are skipped, but `visit` may still receive
    ///   some.
    static func visitAll(prefix: Bytes = [], _ context: CommandContext, _ visit: ([Bytes]) throws -> Void) throws {
        var position = context.resumePosition
        let allowance = ReadAllowance(context)
        for _ in 0..<(context.isOutsideTransactionOrScript ? pagesPerStep : maximumPages) {
            let page = try context.keyspace.scan(context.database, prefix: prefix, after: position, limit: pageSize)
            try visit(page.keys)
            guard let pageEnd = page.resumeAfter else { return }
            position = pageEnd
            if context.isOutsideTransactionOrScript, allowance.isSpent { break }
        }
        guard context.isOutsideTransactionOrScript, let position else {
            throw CommandAbort(
                CommandError(
                    "the command examines more than \(maximumPages * pageSize) keys inside a transaction or script; "
                        + "nothing was changed. Send it on its own, or use SCAN"))
        }
        context.continueLater(at: position)
    }

    /// The bytes that one step may read: a quarter of `maximumReadBytes`. A step that reads values stops early when it
    /// has spent this allowance, so that it does not reach `maximumReadBytes`.
    struct ReadAllowance {
        private let records: RecordSet
        private let readBytesLimit: Int

        init(_ context: CommandContext) {
            records = context.keyspace.records
            readBytesLimit = records.readBytes + records.limits.maximumReadBytes / 4
        }

        var isSpent: Bool { records.readBytes > readBytesLimit }
    }
}
