extension StoreClient {
    /// All keys that begin with `prefix`, in byte order.
    ///
    /// Each page of up to 1000 keys is requested when the iteration reaches it. A page shows only committed values, but
    /// the pages are not one snapshot: concurrent changes may or may not be included. Keys are never omitted silently.
    /// If a partition does not respond in time, the listing throws `StoreError` of the kind `unavailable`.
    /// - Parameters:
    ///   - prefix: empty for all keys.
    ///   - delimiter: groups keys that contain it after the prefix, like directories: `keys("a/", delimiter: "/")`
    ///     returns `a/b` and `a/c/`.
    public func keys(_ prefix: String = "", delimiter: String? = nil) -> Listing<String> {
        keys(prefix, delimiter: delimiter, limit: nil)
    }

    /// The keys in a range, in byte order.
    /// - Parameters:
    ///   - prefix: empty for all keys.
    ///   - delimiter: groups the keys in the range that contain it after the prefix.
    ///   - start: the inclusive lower bound; empty for no bound.
    ///   - end: the exclusive upper bound; empty for no bound.
    ///   - limit: the maximum number of keys and groups. If it is negative, the listing throws `invalid`.
    public func keys(
        _ prefix: String = "", delimiter: String? = nil, start: String = "", end: String = "", limit: Int? = nil
    ) -> Listing<String> {
        let request = ListingRequest(
            selection: KeySelection(prefix: prefix, start: start, end: end), delimiter: delimiter,
            includesValues: false,
            limit: limit ?? .max)
        return Listing(connection, request) { page in
            let names = page.keys + page.prefixes
            return page.prefixes.isEmpty ? names : names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
        }
    }

    /// Like `keys`, with values and versions. A page holds up to 4 MiB of values.
    public func entries(_ prefix: String = "") -> Listing<Entry> {
        entries(prefix, limit: nil)
    }

    /// Like `keys` for a range, with values and versions.
    public func entries(_ prefix: String = "", start: String = "", end: String = "", limit: Int? = nil) -> Listing<
        Entry
    > {
        let request = ListingRequest(
            selection: KeySelection(prefix: prefix, start: start, end: end), delimiter: nil, includesValues: true,
            limit: limit ?? .max)
        return Listing(connection, request) { $0.entries }
    }
}

/// The result of a listing, fetched page by page. Iterating over it again sends new requests.
public struct Listing<Element: Sendable>: AsyncSequence, Sendable {
    public typealias Failure = StoreError

    private let connection: any StoreConnection
    private let request: ListingRequest
    private let extractElements: @Sendable (ListingPage) -> [Element]

    init(
        _ connection: any StoreConnection, _ request: ListingRequest,
        _ extractElements: @escaping @Sendable (ListingPage) -> [Element]
    ) {
        self.connection = connection
        self.request = request
        self.extractElements = extractElements
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(listing: self) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        let listing: Listing
        /// The request for the next page. Its `limit` is the number of elements still to fetch.
        private var request: ListingRequest
        private var page: ArraySlice<Element> = []
        /// Where the next page starts: empty for the first page, and `nil` after the last.
        private var cursor: String? = ""

        init(listing: Listing) {
            self.listing = listing
            request = listing.request
        }

        public mutating func next() async throws(StoreError) -> Element? {
            guard request.limit >= 0 else { throw StoreError(.invalid, "the limit must not be negative") }
            while page.isEmpty, request.limit > 0, let currentCursor = cursor {
                let next = try await listing.connection.page(of: request, after: currentCursor)
                (page, cursor) = (listing.extractElements(next).prefix(request.limit), next.cursor)
                request.limit -= page.count
            }
            return page.popFirst()
        }
    }
}

/// The keys with a prefix, within a range. An empty bound means unbounded.
package struct KeySelection: Sendable {
    package let prefix: String
    package var start: String = ""
    package var end: String = ""

    /// The query parameters. Unused bounds are omitted.
    var query: [(String, String)] { [("prefix", prefix)] + [("start", start), ("end", end)].filter { !$0.1.isEmpty } }
}

package struct ListingRequest: Sendable {
    package let selection: KeySelection
    package let delimiter: String?
    package let includesValues: Bool
    var limit: Int

    package var pageSize: Int { min(limit, 1_000) }
}

package struct ListingPage: Sendable {
    let keys: [String]
    /// Empty unless the request includes values.
    let entries: [Entry]
    let prefixes: [String]
    /// Where the next page starts; `nil` if this is the last page.
    let cursor: String?

    /// Creates a page, provided that it is complete.
    /// - Parameter missingPartitions: the number of partitions that did not respond.
    /// - Throws: `unavailable` if any partition did not respond, because a listing never omits keys silently.
    package init(
        keys: [String], entries: [Entry], prefixes: [String], cursor: String?, missingPartitions: Int
    ) throws(StoreError) {
        guard missingPartitions == 0 else {
            throw StoreError(
                .unavailable, "the listing is incomplete (unavailable partitions: \(missingPartitions))",
                code: "no_partition")
        }
        self.keys = keys
        self.entries = entries
        self.prefixes = prefixes
        self.cursor = cursor
    }
}
