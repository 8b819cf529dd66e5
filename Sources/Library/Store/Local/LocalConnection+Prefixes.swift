import KVClient
import KVLimits
import KVNode
import KVNodeHTTP
import KVProtocols
import KVService

/// Calls for all keys with a prefix.
extension LocalConnection {
    /// Fetches one page of a listing. The cursor is the key after which the page starts.
    func page(of listing: ListingRequest, after cursor: String) async throws(StoreError) -> ListingPage {
        let after: Key? = cursor.isEmpty ? nil : try Arguments.key(cursor)
        return try await retrying(isWrite: false) { attempt throws(StoreError) in
            let page = try await attempt.listener.perform(isWrite: false, within: attempt.limit) {
                service throws(ServiceError) in
                let query = ListingQuery(
                    prefix: Array(listing.keys.prefix.utf8), delimiter: listing.delimiter.map { Array($0.utf8) },
                    limit: listing.pageSize, after: after, values: listing.values, range: try KeyRange(listing.keys))
                return try await service.list(query, as: Self.grant, lease: MemoryLease(service.responses))
            }
            return try ListingPage(
                keys: page.entries.map(\.key.description),
                entries: listing.values ? page.entries.map { Entry($0.key, $0.record) } : [],
                prefixes: page.prefixes.map { String(decoding: $0, as: UTF8.self) }, cursor: page.next?.description,
                missingPartitions: page.incomplete.count)
        }
    }

    func scan(_ keys: KeySelection, deletes: Bool, total: inout Int) async throws(StoreError) {
        var reached: PrefixProgress?
        while reached?.isComplete != true {
            let progress = try await step(keys, deletes: deletes, after: reached)
            total += progress.count
            reached = progress
        }
    }

    private func step(
        _ keys: KeySelection, deletes: Bool, after last: PrefixProgress?
    ) async throws(StoreError) -> PrefixProgress {
        try await retrying(isWrite: deletes) { attempt throws(StoreError) in
            let (progress, failure) = try await attempt.listener.perform(isWrite: deletes, within: attempt.limit) {
                service throws(ServiceError) in
                try await service.scan(
                    Array(keys.prefix.utf8), range: KeyRange(keys), after: last?.after, pass: last?.pass ?? .only,
                    deletes ? .delete : .count,
                    timeout: attempt.nodeTimeoutMilliseconds, as: Self.grant)
            }
            if let failure { throw StoreError(StatusMapping.problem(ofScan: failure), isWrite: deletes) }
            return progress
        }
    }
}

extension KeyRange {
    fileprivate init(_ keys: KeySelection) throws(ServiceError) {
        try self.init(start: Array(keys.start.utf8), end: Array(keys.end.utf8))
    }
}
