import KVProtocols

/// Runs the scans of one group commit. It charges them to the budget, and reads a range of deleted keys only once.
struct ChargedScans {
    private struct Request: Hashable {
        let prefix: Bytes
        let after: Key?
        let limit: Int
    }

    /// For each scan that found no live key, the last key that it examined.
    private var emptyPages: [Request: Key] = [:]

    /// Like `RecordSource.scan`.
    mutating func page(
        prefix: Bytes, after: Key?, limit: Int, from source: any RecordSource, budget: RequestBudget
    ) throws -> (keys: [Key], reach: Key?) {
        try budget.spend(Work.scan)
        let request: Request = Request(prefix: prefix, after: after, limit: limit)
        if let reach = emptyPages[request] { return ([], reach) }
        let page: (keys: [Key], reach: Key?) = try source.scan(prefix: prefix, after: after, limit: limit)
        guard let reach = page.reach else {
            try budget.spend(page.keys.count * Work.read)
            return page
        }
        // A page that is neither full nor the last has skipped the maximum number of deleted keys.
        try budget.spend((page.keys.count < limit ? KeyScan.maximumEntries(forLimit: limit) : limit) * Work.read)
        if page.keys.isEmpty {
            try budget.keep(Footprint.record + 2 * reach.bytes.count)
            emptyPages[request] = reach
        }
        return page
    }
}
