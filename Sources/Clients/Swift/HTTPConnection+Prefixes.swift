internal import KVDocuments
internal import KVProtocols

/// The requests that list, count or delete the keys with a given prefix.
extension HTTPConnection {
    func page(of listing: ListingRequest, after cursor: String) async throws(StoreError) -> ListingPage {
        var query: [(String, String)] = listing.selection.query
        if let delimiter = listing.delimiter { query.append(("delimiter", delimiter)) }
        if listing.includesValues { query.append(("values", "true")) }
        query.append(("limit", String(listing.pageSize)))
        if !cursor.isEmpty { query.append(("cursor", cursor)) }
        return try await call(Request(.get, "/keys", query, sendsTimeout: false)) { reply throws(StoreError) in
            try reply.expect(200, type: Reply.jsonMediaType)
            guard let document = KeysDocument(json: reply.response.body) else { throw reply.notFromKVServerError() }
            let page = try ListingPage(
                keys: document.keys.map(\.key),
                entries: listing.includesValues ? document.keys.compactMap { Entry($0) } : [],
                prefixes: document.prefixes, cursor: document.nextCursor, missingPartitions: document.incomplete.count)
            // A page that makes no progress would lead to an endless listing.
            guard !listing.includesValues || page.entries.count == page.keys.count, page.cursor != cursor else {
                throw reply.notFromKVServerError()
            }
            return page
        }
    }

    func countOrDelete(_ keys: KeySelection, deletes: Bool, total: inout Int) async throws(StoreError) {
        let baseRequest =
            deletes
            ? Request(.delete, "/keys", keys.query + [("all", String(keys.prefix.isEmpty))], isWrite: true)
            : Request(.get, "/count", keys.query)
        var cursor: String? = ""
        while let current = cursor {
            var request = baseRequest
            request.query.append(("cursor", current))
            let page = try await call(request) { reply throws(StoreError) in
                let page = try reply.document(CountDocument.self)
                // Only a delete can make progress without moving the cursor.
                guard page.nextCursor != current || baseRequest.isWrite && page.count > 0 else {
                    throw reply.notFromKVServerError()
                }
                return page
            }
            total += Int(page.count)
            cursor = page.nextCursor
        }
    }
}

extension Entry {
    /// `nil` when the document has no value, or no version.
    init?(_ document: EntryDocument) {
        guard let value = document.bytes, let version = Version(document.version) else { return nil }
        self.init(key: document.key, value: value, version: version, expiresAt: document.expiresAt)
    }
}
