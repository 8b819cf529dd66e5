import KVClient
import KVLimits
import KVNode
import KVNodeHTTP
import KVProtocols
import KVService

/// The calls that list, count or delete the keys with a given prefix.
extension LocalConnection {
    /// Fetches one page of a listing. The cursor is the key after which the page starts.
    func page(of listing: ListingRequest, after cursor: String) async throws(StoreError) -> ListingPage {
        let after: Key? = cursor.isEmpty ? nil : try Arguments.validatedKey(cursor)
        return try await retrying(isWrite: false) { attempt throws(StoreError) in
            let page = try await attempt.listener.perform(isWrite: false, within: attempt.timeout) {
                service throws(ServiceError) in
                let query = ListingQuery(
                    prefix: Array(listing.selection.prefix.utf8), delimiter: listing.delimiter.map { Array($0.utf8) },
                    limit: listing.pageSize, after: after, includesValues: listing.includesValues,
                    range: try KeyRange(listing.selection))
                return try await service.list(query, as: Self.hostGrant, lease: MemoryLease(service.responseBudget))
            }
            return try ListingPage(
                keys: page.entries.map(\.key.description),
                entries: listing.includesValues ? page.entries.map { Entry($0.key, $0.record) } : [],
                prefixes: page.groups.map { String(decoding: $0, as: UTF8.self) }, cursor: page.next?.description,
                missingPartitions: page.unavailablePartitions.count)
        }
    }

    func countOrDelete(_ keys: KeySelection, deletes: Bool, total: inout Int) async throws(StoreError) {
        var lastProgress: PrefixProgress?
        while lastProgress?.isComplete != true {
            let progress = try await scanNextPage(keys, deletes: deletes, after: lastProgress)
            total += progress.count
            lastProgress = progress
        }
    }

    private func scanNextPage(
        _ keys: KeySelection, deletes: Bool, after last: PrefixProgress?
    ) async throws(StoreError) -> PrefixProgress {
        try await retrying(isWrite: deletes) { attempt throws(StoreError) in
            let (progress, failure) = try await attempt.listener.perform(isWrite: deletes, within: attempt.timeout) {
                service throws(ServiceError) in
                try await service.countOrDelete(
                    Array(keys.prefix.utf8), range: KeyRange(keys), after: last?.after, pass: last?.pass ?? .single,
                    partition: last?.partition, deletes ? .delete : .count,
                    timeout: attempt.nodeTimeoutMilliseconds, as: Self.hostGrant)
            }
            if let failure { throw StoreError(StatusMapping.problem(ofPrefixOperation: failure), isWrite: deletes) }
            return progress
        }
    }
}

extension KeyRange {
    fileprivate init(_ keys: KeySelection) throws(ServiceError) {
        try self.init(start: Array(keys.start.utf8), end: Array(keys.end.utf8))
    }
}
