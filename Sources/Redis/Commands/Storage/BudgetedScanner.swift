import KVProtocols

/// Runs the scans of one group commit, and charges their work to the request's budget. A *page* here is the result of
/// one scan, not a B-tree page. A page that contains only deleted keys is cached, so that it is read only once.
struct BudgetedScanner {
    private struct Request: Hashable {
        let prefix: Bytes
        let after: Key?
        let limit: Int
    }

    /// For each scan that found no live key, the last key that it examined.
    private var emptyPageEnds: [Request: Key] = [:]

    /// Scans one page, like `RecordSource.scan`. In the result, `resumeAfter` is the last key examined, or `nil` at the
    /// end of the prefix.
    mutating func page(
        prefix: Bytes, after: Key?, limit: Int, from source: any RecordSource, budget: RequestBudget
    ) throws -> (keys: [Key], resumeAfter: Key?) {
        try budget.spend(Work.scan)
        let request: Request = Request(prefix: prefix, after: after, limit: limit)
        if let pageEnd = emptyPageEnds[request] { return ([], pageEnd) }
        let page: (keys: [Key], resumeAfter: Key?) = try source.scan(prefix: prefix, after: after, limit: limit)
        guard let pageEnd = page.resumeAfter else {
            try budget.spend(page.keys.count * Work.read)
            return page
        }
        // If a page is neither full nor the last, the scan has skipped the maximum number of deleted keys.
        try budget.spend((page.keys.count < limit ? KeyScan.maximumEntries(forLimit: limit) : limit) * Work.read)
        if page.keys.isEmpty {
            try budget.chargeRequestMemory(Footprint.record + 2 * pageEnd.bytes.count)
            emptyPageEnds[request] = pageEnd
        }
        return page
    }
}
